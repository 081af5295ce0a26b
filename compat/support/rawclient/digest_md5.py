"""The client's side of DIGEST-MD5."""

import hashlib
import re


def digest_md5_response(challenge: bytes, user: str, password: str, authzid: str | None) -> bytes:
    """The response to a challenge (RFC 2831). Java's clients send an `authzid`, and others leave it out."""
    nonce = re.findall(r'nonce="([^"]*)"', challenge.decode())[0]
    realm, uri, cnonce = "zk-sasl-md5", "zookeeper/zk-sasl-md5", "b3du"
    secret = hashlib.md5(f"{user}:{realm}:{password}".encode()).digest() + f":{nonce}:{cnonce}".encode()
    if authzid is not None:
        secret += f":{authzid}".encode()
    request = hashlib.md5(f"AUTHENTICATE:{uri}".encode()).hexdigest()
    proof = hashlib.md5(f"{hashlib.md5(secret).hexdigest()}:{nonce}:00000001:{cnonce}:auth:{request}".encode())
    acting_as = "" if authzid is None else f',authzid="{authzid}"'
    return (
        f'charset=utf-8,username="{user}",realm="{realm}",nonce="{nonce}",nc=00000001,cnonce="{cnonce}",'
        f'digest-uri="{uri}",maxbuf=65536,response={proof.hexdigest()},qop=auth{acting_as}'
    ).encode()
