# Runs DuckDB's Python module for `flamelake sql`.
# Arguments: the SQL file that creates the views, then an output format and a statement. Without the last two, it opens a prompt.
import csv
import json
import os
import signal
import sys

import duckdb

connection = duckdb.connect()
# DuckDB draws its progress bar on standard output, which would corrupt piped results.
connection.execute(f"SET enable_progress_bar = {'true' if sys.stdout.isatty() else 'false'}")
with open(sys.argv[1]) as views:
    connection.execute(views.read())

HELP = """A statement ends with ; and may have several lines.
.tables   the views      .schema VIEW   its columns      .quit   or Ctrl-D: leave
Ctrl-C drops what was typed, or ends the statement that runs."""


def show(statement):
    found = connection.sql(statement)
    if found is not None:
        found.show(max_rows=1000, max_width=10000 if not sys.stdout.isatty() else os.get_terminal_size().columns or 80)


def answer(form, statement):
    if form == "table":
        return show(statement)
    cursor = connection.execute(statement)
    names = [column[0] for column in cursor.description or []]
    if form == "csv":
        rows = csv.writer(sys.stdout, lineterminator="\r\n")
        rows.writerow(names)
        rows.writerows(cursor.fetchall())
    else:
        rows = [dict(zip(names, row)) for row in cursor.fetchall()]
        print(json.dumps(rows, default=str, indent=2, ensure_ascii=False))


def with_history():
    """Enables line editing and a persistent history. Some Python builds lack readline."""
    try:
        import readline
    except ImportError:
        return
    file = os.environ.get("FLAMELAKE_SQL_HISTORY")
    if not file:
        return
    import atexit

    readline.set_history_length(1000)
    if os.path.exists(file):
        readline.read_history_file(file)
    else:
        os.close(os.open(file, os.O_CREAT | os.O_WRONLY, 0o600))
    atexit.register(readline.write_history_file, file)


def run(statement):
    try:
        show(statement)
    except KeyboardInterrupt:
        print("ended")
    except (duckdb.Error, RuntimeError) as error:
        print(f"{type(error).__name__}: {error}", file=sys.stderr)


def command(line):
    """Runs a prompt command such as .tables. Returns whether the line was one, or `None` to exit."""
    word, _, rest = line.partition(" ")
    if word in (".quit", ".exit", "quit", "exit", "\\q"):
        return None
    if word == ".tables":
        run("SELECT view_name AS view FROM duckdb_views() WHERE NOT internal ORDER BY view")
    elif word == ".schema" and rest:
        run(f"DESCRIBE {rest}")
    elif word in (".help", "help", "?"):
        print(HELP)
    else:
        return False
    return True


def prompt():
    is_person = sys.stdin.isatty()
    if is_person:
        with_history()
        print("A statement ends with ; and .help tells the rest.")
    lines = []
    while True:
        try:
            line = input(("       ...> " if lines else "flamelake> ") if is_person else "")
        except KeyboardInterrupt:
            print()
            lines = []
            continue
        except EOFError:
            if is_person:
                print()
            break
        if not lines:
            known = command(line.strip().rstrip(";"))
            if known is None:
                return
            if known or not line.strip():
                continue
        lines.append(line)
        if line.rstrip().endswith(";"):
            run("\n".join(lines))
            lines = []
    # A piped statement may omit the final semicolon.
    if "".join(lines).strip():
        run("\n".join(lines))


if len(sys.argv) > 3:
    # Exit without a Python traceback on Ctrl-C or a closed pipe.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    try:
        answer(sys.argv[2], sys.argv[3])
    except duckdb.Error as error:
        sys.exit(f"{type(error).__name__}: {error}")
else:
    prompt()
