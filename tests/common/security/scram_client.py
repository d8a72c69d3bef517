"""A client of SCRAM-SHA-256 without SASLprep, like Kafka's, whose messages a test can vary."""

import hashlib
import hmac
from base64 import b64decode, b64encode

CLIENT_NONCE = "chosen-by-the-client"


async def scram_login(
    send, user, password, *, header="n,,", final_header=None, extensions="", final_nonce="{both}"
):
    """Exchange the four messages through ``send``, and check the server's signature."""
    name = user.replace("=", "=3D").replace(",", "=2C")
    bare = f"n={name},r={CLIENT_NONCE}{extensions}"
    challenge = bytes(await send(f"{header}{bare}".encode())).decode()
    both, salt, iterations = (part[2:] for part in challenge.split(","))
    binding = b64encode((final_header or header).encode()).decode()
    final = f"c={binding},r={final_nonce.format(client=CLIENT_NONCE, both=both)}"
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), b64decode(salt), int(iterations))
    client_key, server_key = (
        hmac.digest(salted, label, "sha256") for label in (b"Client Key", b"Server Key")
    )
    transcript = f"{bare},{challenge},{final}".encode()
    mask = hmac.digest(hashlib.sha256(client_key).digest(), transcript, "sha256")
    proof = (int.from_bytes(client_key) ^ int.from_bytes(mask)).to_bytes(32)
    response = await send(f"{final},p=".encode() + b64encode(proof))
    assert bytes(response) == b"v=" + b64encode(hmac.digest(server_key, transcript, "sha256"))
