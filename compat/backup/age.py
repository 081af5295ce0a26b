"""Generates key pairs for age, as `age-keygen` does."""

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

_ALPHABET = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
_GENERATOR = (0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)


def _digits(number: int, count: int) -> list[int]:
    """`count` digits to base 32, the most significant first."""
    return [number >> 5 * place & 31 for place in reversed(range(count))]


def _bech32(prefix: str, key: bytes) -> str:
    """The Bech32 encoding (BIP 173) of a key of 32 bytes."""
    digits = _digits(int.from_bytes(key) << 4, 52)
    checksum = 1
    for digit in [*(ord(c) >> 5 for c in prefix), 0, *(ord(c) & 31 for c in prefix), *digits, *[0] * 6]:
        overflow, checksum = checksum >> 25, (checksum & 0x1FFFFFF) << 5 | digit
        for bit, term in enumerate(_GENERATOR):
            checksum ^= term * (overflow >> bit & 1)
    return f"{prefix}1" + "".join(_ALPHABET[digit] for digit in digits + _digits(checksum ^ 1, 6))


def key_pair() -> tuple[str, str]:
    """A new identity, which is secret, and its recipient."""
    key = X25519PrivateKey.generate()
    identity = _bech32("age-secret-key-", key.private_bytes_raw()).upper()
    return identity, _bech32("age", key.public_key().public_bytes_raw())
