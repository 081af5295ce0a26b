"""Makes Chromium's screenshots smaller, without changing a pixel."""

import struct
import zlib

_SIGNATURE = b"\x89PNG\r\n\x1a\n"
_PIXEL_BYTES = 3


def shrunk(image: bytes) -> bytes:
    """Stores the rows of an 8-bit RGB image without filters, which suits text on flat colors better."""
    chunks: dict[bytes, bytes] = {}
    at = len(_SIGNATURE)
    while at < len(image):
        length, name = struct.unpack_from(">I4s", image, at)
        chunks[name] = chunks.get(name, b"") + image[at + 8 : at + 8 + length]
        at += length + 12
    width, _, *encoding = struct.unpack(">II5B", chunks[b"IHDR"])
    assert encoding == [8, 2, 0, 0, 0], "the image is not 8-bit RGB"
    filtered, stride = zlib.decompress(chunks[b"IDAT"]), 1 + width * _PIXEL_BYTES
    rows = [bytes(stride - 1)]
    for start in range(0, len(filtered), stride):
        rows.append(_unfiltered(filtered[start], filtered[start + 1 : start + stride], rows[-1]))
    pixels = zlib.compress(b"".join(b"\0" + row for row in rows[1:]), 9)
    return _SIGNATURE + _chunk(b"IHDR", chunks[b"IHDR"]) + _chunk(b"IDAT", pixels) + _chunk(b"IEND", b"")


def _chunk(name: bytes, data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + name + data + struct.pack(">I", zlib.crc32(name + data))


def _unfiltered(method: int, differences: bytes, previous: bytes) -> bytes:
    """Reverses one of the five filters of PNG for one row."""
    row, above = bytearray(_PIXEL_BYTES), bytes(_PIXEL_BYTES) + previous
    for at, difference in enumerate(differences):
        left, up, corner = row[at], previous[at], above[at]
        if method == 4:
            _, _, predicted = min(
                (abs(up - corner), 0, left), (abs(left - corner), 1, up), (abs(left + up - 2 * corner), 2, corner)
            )
        else:
            predicted = (0, left, up, (left + up) // 2)[method]
        row.append((predicted + difference) % 256)
    return bytes(row[_PIXEL_BYTES:])
