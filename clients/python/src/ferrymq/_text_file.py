"""Decodes the text files that users bring: channel tables, passwords and tokens."""

import codecs


def decode(data: bytes) -> str:
    """Decode UTF-8, or UTF-16 with a byte-order mark. Anything else raises `UnicodeError`."""
    is_utf16 = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    try:
        text = data.decode("utf-16" if is_utf16 else "utf-8-sig")
    except UnicodeDecodeError as error:
        raise _refusal(error.object[: error.start].decode(error.encoding)) from None
    # UTF-32, and UTF-16 without a mark, decode to text with NUL characters.
    if "\0" in text:
        raise _refusal(text.partition("\0")[0])
    return text


def _refusal(valid_start: str) -> UnicodeError:
    line = valid_start.count("\n") + 1
    return UnicodeError(
        f"line {line}: the file is neither UTF-8 nor UTF-16 with a byte-order mark; "
        "save it as UTF-8"
    )
