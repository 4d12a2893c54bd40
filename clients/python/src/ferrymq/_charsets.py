"""Decodes the character sets that the queue manager converts (crates/ferrymq-conversion)."""

_CODECS = {
    367: "ascii",
    813: "iso8859-7",
    819: "latin-1",
    878: "koi8-r",
    912: "iso8859-2",
    913: "iso8859-3",
    914: "iso8859-4",
    915: "iso8859-5",
    916: "iso8859-8",
    921: "iso8859-13",
    923: "iso8859-15",
    943: "cp932",
    954: "euc-jp",
    970: "cp949",
    1089: "iso8859-6",
    1168: "koi8-u",
    1208: "utf-8",
    1363: "cp949",
    1386: "gbk",
    1392: "gb18030",
    5488: "gb18030",
} | {5346 + offset: f"cp{1250 + offset}" for offset in range(9)}

_EBCDIC = {
    277: ("å¢|!$¬Å¦ø#@ØæÆ¤~^[]{}ü", "}#!¤Å^$ø¦ÆØ@{[]ü¢¬|æå~"),
    280: ("àç¢|éèì!¬¦`#@°~^£§[]{ò}ù\\", "{\\°!]}~é^òù£§[ì¢#@¬|à¦è`ç"),
    284: ("ñ¢!Ñ¦#~^[]¨", "¦[]#ñÑ¨¢^!~"),
    297: ("àç¢|éè!¬¦`#@°µ~^£§[]¨{}ù\\", "@\\°!{}§^ùµ£à[`¨¢#]¬|~éè¦ç"),
    1047: ("¬Ý^[]¨", "^[¬Ý¨]"),
}
"""Code pages that Python lacks: characters of code page 37, and those that take their places."""

_EURO_VARIANTS = {1141: 273, 1142: 277, 1144: 280, 1145: 284, 1147: 297, 1148: 500}


def decode(data: bytes, ccsid: int) -> str:
    if ccsid in _EURO_VARIANTS:
        return decode(data, _EURO_VARIANTS[ccsid]).replace("\N{CURRENCY SIGN}", "\N{EURO SIGN}")
    if ccsid in _EBCDIC:
        return data.decode("cp037").translate(str.maketrans(*_EBCDIC[ccsid]))
    return data.decode(_CODECS.get(ccsid, f"cp{ccsid:03}"))
