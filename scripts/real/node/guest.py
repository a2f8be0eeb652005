"""Builds the guest and boots it in QEMU. `scripts/lib/install-tools.sh guest` gets its kernel."""
import json
import lzma
import os
import pathlib
import re
import shutil
import stat
import subprocess
from typing import Any, BinaryIO

import exercised
from cluster import TOOLS

SOURCES = pathlib.Path(__file__).resolve().parent
FOLDER = TOOLS.parent / "guest"
PACKAGES = FOLDER / "packages"
# In the order in which they depend on each other.
MODULES = ["virtio_ring", "virtio", "virtio_pci_modern_dev", "virtio_pci_legacy_dev", "virtio_pci", "virtio_console"]
COMMANDS = ["bash", "grep", "sha256sum", "sleep", "sort", "node"]
# The profiler knows the internals of Debian's Python.
PYTHON, PYTHON_LIBRARY = pathlib.Path("/usr/bin/python3.11"), pathlib.Path("/usr/lib/python3.11")
LOADER = pathlib.Path("/lib64/ld-linux-x86-64.so.2")
JDK = pathlib.Path("/usr/lib/jvm/java-17-openjdk-amd64")
JDK_FILES = ["bin/java", "release", "conf/logging.properties", "conf/net.properties", "conf/security/java.security", "lib/jvm.cfg", "lib/modules", "lib/tzdb.dat",
             "lib/server/classes.jsa", "lib/server/libjvm.so", *(f"lib/lib{name}.so" for name in ("extnet", "java", "jimage", "jli", "jsvml", "net", "nio", "zip"))]
KERNEL_FLAGS = ("console=ttyS0 quiet panic=-1 mitigations=off nokaslr init_on_alloc=0 tsc=reliable no_timer_check nowatchdog cryptomgr.notests "
                "rcupdate.rcu_cpu_stall_suppress=1")
BOOT_SECONDS_MAX = 2 * 3600
# For each path in the guest, a file of this machine or the content.
Files = dict[str, pathlib.Path | bytes]


def parse_yaml(text: str) -> list[Any]:
    """Returns the documents. Only the environment of the chart's tests has a parser."""
    python = pathlib.Path(os.environ.get("FLAMELAKE_HELM_VENV", pathlib.Path.home() / ".cache/flamelake/helm-venv"), "bin/python")
    to_json = "import json, sys, yaml; print(json.dumps([each for each in yaml.safe_load_all(sys.stdin) if each]))"
    return json.loads(subprocess.check_output([python, "-c", to_json], input=text, text=True))


def render_chart(*flags: str) -> tuple[str, list[str]]:
    """Returns the configuration and the arguments that the chart gives to the Collector."""
    manifests = subprocess.check_output([TOOLS / "helm", "template", "flamelake", exercised.ROOT / "helm/flamelake", "--set=profiler.enabled=true",
                                         *flags, "--show-only=templates/profiler.yaml"], text=True)
    objects = {each["kind"]: each for each in parse_yaml(manifests)}
    [container] = objects["DaemonSet"]["spec"]["template"]["spec"]["containers"]
    return objects["ConfigMap"]["data"]["collector.yaml"], container["args"]


def read_collector() -> bytes:
    """The profiler also samples itself, and reports the paths of its sources. The folder of this machine gives way to one of the same length."""
    modules = subprocess.check_output(["go", "env", "GOMODCACHE"]).strip()
    return (TOOLS / "otelcol").read_bytes().replace(modules + b"/", b"/pkg/mod/".rjust(len(modules) + 1, b"/"))


def list_collector_files() -> Files:
    config, arguments = render_chart()
    return {"/otelcol-ebpf-profiler": read_collector(), "/etc/agent/collector.yaml": config.encode(), "/etc/agent/arguments": " ".join(arguments).encode(),
            "/etc/agent/off-cpu.yaml": render_chart("--set=profiler.offCpu.enabled=true")[0].encode()}


def compile_programs() -> Files:
    built = FOLDER / "programs"
    # The recording has the paths of the sources, which must not be those of this machine.
    subprocess.run(["go", "-C", SOURCES, "build", "-buildvcs=false", f"-gcflags=-trimpath={SOURCES}=>/src", "-o", f"{built}/", "./..."],
                   env=os.environ | {"CGO_ENABLED": "0"}, check=True)
    subprocess.run(["g++", "-O2", "-pthread", SOURCES / "pricing.cpp", "-o", built / "pricing"], check=True)
    subprocess.run([JDK / "bin/javac", "-d", built, SOURCES / "Orders.java"], check=True)
    return {"/usr/bin/kubelet": built / "kubelet", **{f"/app/{name}": built / name for name in ("shop", "load", "pricing", "com/example/orders/Orders.class")}}


def list_system_files() -> Files:
    """The guest borrows its commands, Python, Node.js and Java from this machine."""
    files: Files = {f"/usr/bin/{name}": pathlib.Path(shutil.which(name) or name) for name in COMMANDS}
    files[str(PYTHON)] = PYTHON
    # Java and the program in C++ need no other libraries than these.
    libraries = subprocess.check_output(["ldd", *map(str, files.values())], text=True)
    # The guest lacks this machine's list of library folders, but the loader always searches /usr/lib.
    files |= {f"/usr/lib/{name}": pathlib.Path(path) for name, path in re.findall(r"(\S+) => (/\S+)", libraries)}
    files[str(LOADER)] = LOADER
    files |= {str(path): path for path in PYTHON_LIBRARY.rglob("*") if path.is_file() and path.suffix in (".py", ".pyc", ".so")}
    files |= {f"/jdk/{name}": JDK / name for name in JDK_FILES}
    files |= {f"/modules/{at}-{name}.ko": next(PACKAGES.rglob(f"{name}.ko")) for at, name in enumerate(MODULES)}
    return files | {"/bin/busybox": PACKAGES / "bin/busybox", "/init": SOURCES / "init.sh"}


def write_cpio_entry(archive: BinaryIO, name: str, mode: int, content: bytes = b"", modified: int = 0) -> None:
    """Writes an entry in the format `newc`, which the kernel unpacks as its root file system."""
    encoded = name.encode() + b"\0"
    fields = [0, mode, 0, 0, 1, modified, len(content), 0, 0, 0, 0, len(encoded), 0]
    for piece in (b"070701" + b"".join(b"%08x" % field for field in fields) + encoded, content):
        archive.write(piece + bytes(-len(piece) % 4))


def write_root(path: pathlib.Path, files: Files) -> None:
    with path.open("wb") as archive:
        for folder in sorted({folder for name in files for folder in pathlib.PurePath(name).parents}):
            write_cpio_entry(archive, f".{folder}", stat.S_IFDIR | 0o755)
        for name, source in files.items():
            if isinstance(source, bytes):
                write_cpio_entry(archive, f".{name}", stat.S_IFREG | 0o755, source)
            else:
                # Python uses a compiled module only if its source has kept its time.
                write_cpio_entry(archive, f".{name}", stat.S_IFREG | 0o755, source.read_bytes(), int(source.stat().st_mtime))
        write_cpio_entry(archive, "TRAILER!!!", 0)


def unpack_kernel(path: pathlib.Path) -> None:
    """The emulator would take ten times as long for it."""
    packed = next(PACKAGES.glob("boot/vmlinuz-*")).read_bytes()
    path.write_bytes(lzma.LZMADecompressor().decompress(packed[packed.index(b"\xfd7zXZ\0"):]))


def build() -> None:
    scripts: Files = {f"/app/{name}": SOURCES / name for name in ("checkout.py", "sleeper.py", "web.js", "commands.sh")}
    write_root(FOLDER / "root.cpio", list_system_files() | compile_programs() | scripts | list_collector_files())
    unpack_kernel(FOLDER / "vmlinux")


def boot() -> list[str]:
    """Runs the story, and returns the lines that the kubelet has printed. The guest has no network card and no disk, and can only write these lines."""
    subprocess.run([
        "qemu-system-x86_64", "-nodefaults", "-nic", "none", "-display", "none", "-no-reboot", "-cpu", "Nehalem", "-smp", "1", "-m", "2048",
        # The guest's clock counts instructions, 62.5 million a second. So its samples and its counts agree, however busy this machine is.
        "-accel", "tcg,tb-size=512", "-icount", "shift=4,sleep=off", "-rtc", "base=2026-11-23T10:00:00,clock=vm",
        "-kernel", "vmlinux", "-initrd", "root.cpio", "-append", KERNEL_FLAGS, "-serial", "file:console.log",
        "-chardev", "file,id=lines,path=lines.jsonl", "-device", "virtio-serial-pci", "-device", "virtserialport,chardev=lines,nr=1",
    ], cwd=FOLDER, check=True, timeout=BOOT_SECONDS_MAX)
    return (FOLDER / "lines.jsonl").read_text().splitlines()
