# SPDX-License-Identifier: GPL-2.0-or-later
"""The ring `lint`:  lint.py [--changed] BUILD REPORT [PATTERN]

Runs the linters on the files below the current folder, tracked by git or not, except those in tests/lint-exempt.txt.
Those that differ from main come first, and with --changed they are the only ones.
BUILD has the compile_commands.json for clang-tidy. REPORT gets a JUnit case for each file and linter."""
import concurrent.futures
import functools
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import xml.etree.ElementTree as ElementTree

EXEMPT = pathlib.Path("tests/lint-exempt.txt")
# Folders that .gitignore names, and hidden ones except .ci.
NO_SOURCES = re.compile(r"(build|obj-)[^/]*|debian/[^/]*|(.*/)?(\.(?!ci$)[^/]*|__pycache__)")
# Each version of clang-format lays code out differently, and each one of clang-tidy has other checks.
PROGRAMS = {"clang-format": "clang-format-22", "clang-tidy": "clang-tidy-22"}
# These get so many files at once, because their start takes long. They judge each file alone all the same.
BATCHES = {"clang-format": 50, "clang-tidy": 10, "flake8": 50}


def files():
    for folder, folders, names in os.walk("."):
        folders[:] = [f for f in folders if not NO_SOURCES.fullmatch(str(pathlib.Path(folder, f)))]
        yield from (path for name in names if (path := pathlib.Path(folder, name)).is_file())


def git(*arguments):
    """Its output, or None if it fails or is not installed."""
    try:
        return os.fsdecode(subprocess.check_output(["git", *arguments], stderr=subprocess.DEVNULL))
    except (OSError, subprocess.CalledProcessError):
        return None


def changed_files():
    """Those that differ from where this branch has left main, committed or not. None if git cannot tell."""
    if not os.path.exists(".git"):  # git would find a repository above the tree
        return None
    # With origin/main, commits on main count until they are pushed. A clone of one branch or tag has no main.
    for branch in "origin/main", "main", "HEAD":
        if base := git("merge-base", branch, "HEAD"):
            lists = (git("diff", "-z", "--name-only", base.strip(), "--"),
                     git("ls-files", "-z", "--others", "--exclude-standard"))
            return None if None in lists else {pathlib.Path(name) for name in "".join(lists).split("\0") if name}
    return None


@functools.cache
def commands_for_clang(build):
    """A folder with the build's commands, less an option of GCC that clang-tidy would refuse."""
    folder = pathlib.Path(build, "tidy")
    folder.mkdir(exist_ok=True)
    commands = pathlib.Path(build, "compile_commands.json").read_text()
    (folder / "compile_commands.json").write_text(commands.replace(" -fzero-init-padding-bits=all", ""))
    return folder


@functools.cache
def parsers():
    """The sources whose headers the fuzz targets include."""
    texts = (path.read_text() for path in pathlib.Path("tests/fuzz").glob("*.c"))
    return {pathlib.Path(f"{name}.c") for text in texts for name in re.findall(r'#include "(.*)\.h"', text)}


def analyzer(path, build):
    """The build's command for this file, with GCC's analyzer and without output. The file comes last."""
    for entry in json.loads(pathlib.Path(build, "compile_commands.json").read_text()):
        if pathlib.Path(entry["directory"], entry["file"]).resolve() == path.resolve():
            words = shlex.split(re.split(r" -MD | -c ", entry["command"])[0])
            words = [re.sub(r"^-I(?!/)", f"-I{entry['directory']}/", word) for word in words]
            return [*words, "-fanalyzer", "-Werror", "-fdiagnostics-plain-output", "-S", "-o", os.devnull]
    return ["false"]


def linters(path, build):
    """{name: command} for this file. Scripts without a suffix are known by their first line."""
    with path.open("rb") as file:
        first_line = file.readline(100)
    if path.suffix in (".c", ".h"):
        # -w: the compilers' warnings belong to the build, which knows the options of each compiler.
        found = {"clang-format": [PROGRAMS["clang-format"], "--dry-run", "--Werror"],
                 "clang-tidy": [PROGRAMS["clang-tidy"], "--quiet", "-p", commands_for_clang(build), "--extra-arg=-w"]}
        return found | ({"analyzer": analyzer(path, build)} if path in parsers() else {})
    if path.suffix == ".py" or re.match(rb"#!.*\bpython", first_line):
        found = {"flake8": [sys.executable, "-m", "flake8", "--jobs=1", "--max-line-length=120"]}
        if path.parts[0] != "tests":
            # Modules that it imports may be exempt, or have no types.
            found["mypy"] = [sys.executable, "-m", "mypy", "--strict", "--allow-untyped-calls",
                             "--follow-imports=silent", "--ignore-missing-imports", f"--cache-dir={build}/mypy"]
        return found
    if path.suffix in (".sh", ".bash") or re.match(rb"#!.*\b(ba|da)?sh\b", first_line):
        # "info" has the missing quotes; "style" is only taste.
        return {"shellcheck": ["shellcheck", "--severity=info", "--external-sources"]}
    return {}


@functools.cache
def why_skipped(name):
    """None if this linter is to run. CI never passes without the check."""
    if name in PROGRAMS and not os.environ.get("CI") and not shutil.which(PROGRAMS[name]):
        return f"{PROGRAMS[name]} is not installed"


def complaint_of(command, paths):
    if not shutil.which(command[0]):
        return f"{command[0]} is not installed"
    done = subprocess.run([*command, *paths], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace")
    said = re.sub(r"(?m)^\d+ warnings? generated\.\n", "", done.stdout).lstrip()
    return (said or f"status {done.returncode}") if done.returncode else ""


def check(name, command, paths):
    """If the linter finds a fault in several files, it runs again for each, to tell which have one."""
    complaint = "" if why_skipped(name) else complaint_of(command, paths)
    if complaint and len(paths) > 1:
        return [result for path in paths for result in check(name, command, [path])]
    return [(name, path, complaint) for path in paths]


def batches(paths, build):
    """(linter, command, files) for each run of a linter, in the order of their first files."""
    found, last = [], {}
    for path in paths:
        for name, command in linters(path, build).items():
            if name not in last or len(last[name]) == BATCHES.get(name, 1):
                last[name] = []
                found.append((name, command, last[name]))
            last[name].append(path)
    return found


def checks(build, pattern, changed, only_changed):
    """(linter, path, its complaint or "") of each check."""
    exempt = {pathlib.Path(line) for line in EXEMPT.read_text().splitlines() if line and not line.startswith("#")}
    present = set(files())
    # A line that stays would exempt the next new file of that name.
    if pattern in str(EXEMPT):
        yield "list", EXEMPT, "".join(f"{path} is gone: change its line if it has moved, else remove the line\n"
                                      for path in sorted(exempt - present))
    paths = sorted((present - exempt) & changed) + ([] if only_changed else sorted(present - exempt - changed))
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        started = [pool.submit(check, *batch) for batch in batches((p for p in paths if pattern in str(p)), build)]
        for one in started:
            yield from one.result()


def main(only_changed, build, report, pattern=""):
    suite, changed = ElementTree.Element("testsuite", name="lint"), changed_files()
    if only_changed and changed is None:
        case = ElementTree.SubElement(suite, "testcase", classname="linters", name="changed files")
        ElementTree.SubElement(case, "skipped", message="git cannot tell which they are; `tests/run lint` checks all")
    for linter, path, complaint in checks(build, pattern, changed or set(), only_changed):
        case = ElementTree.SubElement(suite, "testcase", classname=linter, name=str(path))
        if why := why_skipped(linter):
            ElementTree.SubElement(case, "skipped", message=why)
        elif complaint:
            ElementTree.SubElement(case, "failure", message=complaint)
            print(f"FAIL {linter} {path}\n{complaint}", flush=True)
    ElementTree.ElementTree(suite).write(report)
    n_failed = len(suite.findall("*/failure"))
    print(f"{len(suite)} checks, {n_failed} failed")
    return 1 if n_failed else 0


if __name__ == "__main__":
    sys.exit(main("--changed" in sys.argv, *(word for word in sys.argv[1:] if word != "--changed")))
