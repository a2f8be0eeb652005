"""Checks out github.com/google/uuid and applies edits to it. Its 15 benchmarks are quick to build, so they are used to test `flamelake gate`."""
import json
import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

MODULE = "github.com/google/uuid@v1.6.0"


class Edit(NamedTuple):
    """Replaces each occurrence of a text in a file."""

    file: str
    old: str
    new: str


REGEXP_IN_EACH_CALL = [
    Edit("marshal.go", 'import "fmt"', 'import (\n\t"fmt"\n\t"regexp"\n)\n\n'
         'func looksValid(data []byte) bool { return regexp.MustCompile(`^[0-9a-zA-Z:{}-]+$`).Match(data) }'),
    Edit("marshal.go", "id, err := ParseBytes(data)", 'if !looksValid(data) {\n\t\treturn fmt.Errorf("invalid UUID")\n\t}\n\tid, err := ParseBytes(data)'),
]
SPRINTF_IN_URN = [
    Edit("uuid.go", 'var buf [36 + 9]byte\n\tcopy(buf[:], "urn:uuid:")\n\tencodeHex(buf[9:], uuid)\n\treturn string(buf[:])',
         'return fmt.Sprintf("urn:uuid:%s", uuid.String())'),
]
ADDED_BENCHMARK = [
    Edit("uuid_test.go", "func BenchmarkNew(", "func BenchmarkNewSHA1(b *testing.B) {\n\tfor i := 0; i < b.N; i++ {\n"
         '\t\tNewSHA1(NameSpaceDNS, []byte("example.org"))\n\t}\n}\n\nfunc BenchmarkNew('),
]


def check_out(folder: Path, edits: list[Edit]) -> None:
    """Creates a git repository whose only commit is the module, and applies the edits to its working tree."""
    folder.parent.mkdir(parents=True, exist_ok=True)
    download = subprocess.run(["go", "mod", "download", "-json", MODULE], cwd=folder.parent, check=True, capture_output=True)
    shutil.copytree(json.loads(download.stdout)["Dir"], folder)
    commit = "chmod -R u+w . && git init -q && git add . && git -c user.name=a -c user.email=a@example.org commit -qm uuid"
    subprocess.run(commit, shell=True, cwd=folder, check=True)
    for edit in edits:
        text = (folder / edit.file).read_text()
        assert edit.old in text, edit
        (folder / edit.file).write_text(text.replace(edit.old, edit.new))
