"""ledger.py MIX CHECKS: a service with four kinds of request. It serves a fixed number of them."""

import csv
import sys
from fractions import Fraction

import sqlparse
import tomli
from dateutil import parser

RULES = "".join(f'[account.a{at}]\nlimit = {at * 50}\nowners = ["ann", "bob"]\n' for at in range(40))
TABLE = [f'a{at},{at * 31}.25,"rent, monthly"' for at in range(2400)]


def read_rules() -> None:
    tomli.loads(RULES)


def read_dates() -> None:
    for day in range(1, 25):
        parser.parse(f"March {day} 2021 10:30 pm")


def format_query() -> None:
    sqlparse.format("select a, sum(b) from entries where c > 1 group by a", reindent=True)


def check_amount(text: str) -> None:
    for _ in range(int(sys.argv[2])):
        round(Fraction(text) / 7, 2)


def import_rows() -> None:
    for row in list(csv.reader(TABLE))[::40]:
        check_amount(row[1])


def main() -> None:
    handlers = [read_rules, read_dates, format_query, import_rows]
    for request in sys.argv[1] * 300:
        handlers[int(request)]()


main()
