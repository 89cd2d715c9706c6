"""Runs `trial` under QEMU: with a CPU of another vendor, another kernel, another date, no network and no other files."""

import os
import re
import shlex
import shutil
import subprocess
from pathlib import Path


def other_cpu():
    return "EPYC" if "GenuineIntel" in Path("/proc/cpuinfo").read_text() else "Haswell-noTSX"


def run_there(root, arguments):
    """`root` becomes the whole file system. Returns what the console has shown, with the exit code."""
    for program, name in [(os.environ["TRIAL"], "trial"), (shutil.which("busybox"), "busybox")]:
        shutil.copy(program, root / name)
        for library in re.findall(r"\s/(\S+)", subprocess.run(["ldd", program], capture_output=True, text=True, check=False).stdout):
            # That machine has no ld.so.conf, so its loader searches only the default folders.
            place = root / (library if Path(library).name.startswith("ld-") else f"lib/{Path(library).name}")
            place.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(f"/{library}", place)
    (root / "init").write_text(
        "#!/busybox sh\n/busybox mkdir -p /proc /dev\n/busybox mount -t proc proc /proc\n/busybox mount -t devtmpfs dev /dev\n"
        f"/trial --color never {shlex.join(map(str, arguments))}\necho exit code $?.\n/busybox reboot -f\n"
    )
    (root / "init").chmod(0o755)

    image = root.with_suffix(".cpio")
    with image.open("wb") as out:
        subprocess.run("find . | busybox cpio -o -H newc", shell=True, cwd=root, stdout=out, check=True)
    machine = ["-accel", "tcg", "-cpu", other_cpu(), "-m", "3G", "-rtc", "base=2031-05-06", "-nodefaults", "-no-reboot"]
    boot = ["-kernel", os.environ["OTHER_KERNEL"], "-initrd", image, "-append", "console=ttyS0 quiet panic=-1 mitigations=off"]
    command = ["qemu-system-x86_64", *machine, *boot, "-display", "none", "-serial", "stdio"]
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace", check=True).stdout
