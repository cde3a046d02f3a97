#!/usr/bin/env python3
"""Writes shop.desc and cases.json with protoc, which must be on PATH. Run it in this directory."""
import json, subprocess

# Message, its JSON form, and the same value in text format for protoc.
CASES = [
    ("shop.Order", {}, ""),
    ("shop.Order", {"id": "-9007199254740993", "state": "PAID", "raw": "AP8=", "deltas": [-1, 64], "account": 0},
     r'id: -9007199254740993 state: PAID raw: "\000\377" deltas: [-1, 64] account: 0'),
    ("shop.Order", {"counts": {"a": 1, "b": 0}, "lines": [{"sku": "é"}, {}], "total": {"cents": 0}},
     'counts {key: "a" value: 1} counts {key: "b" value: 0} lines {sku: "é"} lines {} total {cents: 0}'),
    ("shop.Order", {"at": "2026-03-04T06:00:00.000250Z"}, "at {seconds: 1772604000 nanos: 250000}"),
    ("shop.Order", {"extra": {"@type": "type.googleapis.com/shop.Refund", "order": 7}},
     "extra {[type.googleapis.com/shop.Refund] {order: 7}}"),
    ("shop.Order.Line.Note", {"message": "x"}, 'message: "x"'),
    ("common.Money", {"tax": {"rate": 19}}, "Tax {rate: 19}"),
]

subprocess.run(["protoc", "--include_imports", "--descriptor_set_out=shop.desc", "shop.proto"], check=True)
lines = []
for message, document, text in CASES:
    out = subprocess.run(["protoc", "--deterministic_output", "--encode=" + message, "shop.proto"],
                         input=text.encode(), stdout=subprocess.PIPE, check=True).stdout
    lines.append(json.dumps({"message": message, "document": document, "hex": out.hex()}))
with open("cases.json", "w") as f:
    f.write("[\n" + ",\n".join(lines) + "\n]\n")
