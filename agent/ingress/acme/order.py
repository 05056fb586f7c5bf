# SPDX-License-Identifier: GPL-2.0-or-later
"""Orders one certificate with python3-acme, the ACME client of Certbot. It is built into vipd, and run by order.c:

    python3 - DIRECTORY HOST ACCOUNT_KEY_FILE CONTACT EAB_FILE

The last two may be empty. HAProxy answers the challenge already. The output is a JSON object: "key" and "chain", or
"error". If the authority has said when to come back, there is "wait" (seconds), and "scope" as in
retry_after.h."""
import email.utils
import json
import os
import re
import stat
import sys
import time
from datetime import datetime, timedelta
from typing import Any

try:
    from acme import challenges, client, crypto_util, errors, messages
    from cryptography.hazmat.primitives import serialization
    from cryptography.hazmat.primitives.asymmetric import ec
    from josepy.jwa import ES256
    from josepy.jwk import JWKEC
except ImportError:
    sys.exit("the ACME client is missing: install python3-acme")

# Seconds for the authority to check the host and sign. order.c ends the program after 300.
PATIENCE = 240
# Seconds between two polls at most. Some authorities ask for a day, and are done in a minute.
POLL_MAX = 30
# An authority may refuse any nonce. The library's one more try is too few for those that often do.
NONCE_TRIES = 4


def retry_after(response: Any) -> int:
    """Seconds, from a number or a date (RFC 9110); 0 if there are none. A date counts by the authority's clock."""
    text = response.headers.get("Retry-After", "").strip()
    if re.fullmatch(r"[0-9]{1,18}", text):
        return int(text)
    then, now = email.utils.parsedate_tz(text), email.utils.parsedate_tz(response.headers.get("Date", ""))
    if not then:
        return 0
    return max(0, int(email.utils.mktime_tz(then) - (email.utils.mktime_tz(now) if now else time.time())))


class Network(client.ClientNetwork):
    """The library's exceptions have no headers, so this keeps the last answer."""

    def __init__(self, key: Any) -> None:
        super().__init__(key, alg=ES256, user_agent="vipd")
        self.last: Any = None
        self.polls = False
        self.session.hooks["response"].append(self.note)

    def note(self, response: Any, **_: Any) -> None:
        self.last = response

    def post(self, *args: Any, **kwargs: Any) -> Any:
        if self.polls and re.search(rb'"status"\s*:\s*"(pending|processing)"', self.last.content):
            time.sleep(min(retry_after(self.last), POLL_MAX))
        for _ in range(NONCE_TRIES - 1):
            try:
                return super().post(*args, **kwargs)
            except messages.Error as error:
                if error.code != "badNonce":
                    raise
        return super().post(*args, **kwargs)


def read_binding(path: str) -> tuple[str, str]:
    """The id and the key of an external account. No error shows what the file holds."""
    try:
        with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), encoding="utf-8-sig", errors="replace") as file:
            if os.fstat(file.fileno()).st_mode & (stat.S_IRWXO | stat.S_IWGRP):
                raise ValueError(f"{path}: others may read or write it (chmod 600)")
            match = re.fullmatch(r"(\S+):\s*([-_+/A-Za-z0-9]+)=*", file.read(4096).strip())
    except OSError as error:
        raise ValueError(f"{path}: {error.strerror}") from None
    if not match or len(match[2]) % 4 == 1:
        raise ValueError(f"{path}: is not of the form KEYID:KEY, with the key in base64url")
    return match[1], match[2]


def open_account(acme: Any, contact: str, eab_file: str) -> None:
    """Looks for the account first: some authorities accept a binding only once."""
    try:
        acme.new_account(messages.NewRegistration(only_return_existing=True))
        return
    except errors.ConflictError as exists:
        acme.net.account = messages.RegistrationResource(uri=exists.location, body=messages.Registration())
        return
    except messages.Error as error:
        if error.code != "accountDoesNotExist":
            raise
    binding = None
    if eab_file:
        binding = messages.ExternalAccountBinding.from_data(
            acme.net.key.public_key(), *read_binding(eab_file), acme.directory)
    elif acme.external_account_required():
        raise ValueError("the authority needs an external account: set acme_eab_file")
    acme.new_account(messages.NewRegistration.from_data(
        email=contact or None, terms_of_service_agreed=True, external_account_binding=binding))


def answer(acme: Any, authorization: Any) -> None:
    """Other kinds of challenges may come first, also unknown ones without a token."""
    for challenge in authorization.body.challenges:
        if isinstance(challenge.chall, challenges.HTTP01):
            acme.answer_challenge(challenge, challenge.response(acme.net.key))
            return
    raise ValueError("the authority does not offer the challenge http-01")


def order(network: Network, directory: str, host: str, contact: str, eab_file: str) -> dict[str, Any]:
    acme = client.ClientV2(messages.Directory.from_json(network.get(directory).json()), network)
    open_account(acme, contact, eab_file)
    key = ec.generate_private_key(ec.SECP256R1()).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption())
    placed = acme.new_order(crypto_util.make_csr(key, [host]))
    for authorization in placed.authorizations:
        if authorization.body.status == messages.STATUS_PENDING:
            answer(acme, authorization)
    network.polls = True
    done = acme.poll_and_finalize(placed, datetime.now() + timedelta(seconds=PATIENCE))
    return {"key": key.decode(), "chain": done.fullchain_pem}


def reason(error: BaseException, last: Any) -> str:
    """The authority's own words, if there are any."""
    if isinstance(error, errors.ValidationError):
        error = next(c.error for a in error.failed_authzrs for c in a.body.challenges if c.error)
    elif isinstance(error, errors.IssuanceError):
        error = error.error
    if isinstance(error, messages.Error) and error.detail:
        return str(error.detail)
    if isinstance(error, errors.TimeoutError):
        return f"the authority has not finished the order in {PATIENCE} s"
    if isinstance(error, errors.Error) and last is not None and not last.ok:
        return f"{last.url}: HTTP status {last.status_code} {last.reason}"
    cause = error
    while earlier := (cause.__cause__ if cause.__suppress_context__ else cause.__context__):
        cause = earlier
    if isinstance(cause, OSError):
        return f"cannot reach the authority: {cause.strerror or cause}"
    return str(error) or type(error).__name__


def scope(host: str, detail: str) -> str:
    """What a limit holds for. ACME has no field for that, so this goes by the words of Let's Encrypt: a limit names
    the host, its registered domain, or "this exact set" of names. Any other one holds for all orders."""
    if "exact set" in detail:
        return host
    named = {word.strip(".") for word in re.findall(r"(?<![-./\w])[-.\w]+", detail.lower())}
    labels = host.split(".")
    for domain in (".".join(labels[i:]) for i in reversed(range(len(labels) - 1))):
        if domain in named:
            return "." + domain if "certificates" in detail else host
    return "*"


def main(directory: str, host: str, account_file: str, contact: str, eab_file: str) -> dict[str, Any]:
    with open(account_file, "rb") as file:
        network = Network(JWKEC.load(file.read()))
    try:
        return order(network, directory, host, contact, eab_file)
    except Exception as error:  # an authority's bad answer can cause any kind
        last, detail = network.last, reason(error, network.last)
        wait = retry_after(last) if last is not None and not last.ok else 0
        return {"error": detail, "wait": wait, "scope": scope(host, detail)}


if __name__ == "__main__":
    json.dump(main(*sys.argv[1:]), sys.stdout)
