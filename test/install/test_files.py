"""The files of all platforms, as far as they can be checked without running them."""

import hashlib
import json
import re
import struct
import subprocess
import tarfile
import zipfile
from pathlib import Path

import pytest

DIST = Path(__file__).parents[2] / "dist"


def only(pattern):
    (path,) = DIST.glob(pattern)
    return path


def read_archive(path):
    """Returns the files without their first directory."""
    if path.suffix == ".zip":
        with zipfile.ZipFile(path) as archive:
            return {name.split("/", 1)[1]: archive.read(name) for name in archive.namelist()}
    with tarfile.open(path) as archive:
        return {entry.name.split("/", 1)[1]: archive.extractfile(entry).read() for entry in archive if entry.isfile()}


def machine_of(binary):
    if binary.startswith(b"\x7fELF"):
        return "linux", {62: "amd64", 183: "arm64"}[struct.unpack_from("<H", binary, 18)[0]]
    if binary.startswith(b"MZ"):
        (header,) = struct.unpack_from("<I", binary, 0x3C)
        return "windows", {0x8664: "amd64"}[struct.unpack_from("<H", binary, header + 4)[0]]
    magic, cpu = struct.unpack_from("<II", binary)
    assert magic == 0xFEEDFACF
    return "darwin", {0x01000007: "amd64", 0x0100000C: "arm64"}[cpu]


@pytest.mark.parametrize(
    ("system", "architecture", "tag", "npm_system", "cpu"),
    [
        ("linux", "amd64", "manylinux_2_17_x86_64.musllinux_1_2_x86_64", "linux", "x64"),
        ("linux", "arm64", "manylinux_2_17_aarch64.musllinux_1_2_aarch64", "linux", "arm64"),
        ("darwin", "amd64", "macosx_12_0_x86_64", "darwin", "x64"),
        ("darwin", "arm64", "macosx_12_0_arm64", "darwin", "arm64"),
        ("windows", "amd64", "win_amd64", "win32", "x64"),
    ],
)
def test_each_form_has_the_binary_of_its_platform(system, architecture, tag, npm_system, cpu):
    name, suffix = ("clawd.exe", "zip") if system == "windows" else ("clawd", "tar.gz")
    files = read_archive(only(f"clawd-*-{system}-{architecture}.{suffix}"))
    assert machine_of(files[name]) == (system, architecture)
    assert {"man/clawd.1", "man/clawd-run.1", "completions/clawd.zsh", "LICENSE", "THIRD-PARTY-LICENSES"} <= set(files)

    with zipfile.ZipFile(only(f"*-py3-none-{tag}.whl")) as wheel:
        (script,) = [entry for entry in wheel.infolist() if entry.filename.endswith(f".data/scripts/{name}")]
        assert wheel.read(script) == files[name]
        assert script.external_attr >> 16 & 0o777 == 0o755

    package = read_archive(only(f"openclaw-clawd-{npm_system}-{cpu}-*.tgz"))
    manifest = json.loads(package["package.json"])
    launcher = json.loads(read_archive(only("openclaw-clawd-[0-9]*.tgz"))["package.json"])
    assert package[name] == files[name]
    assert (manifest["os"], manifest["cpu"]) == ([npm_system], [cpu])
    assert launcher["optionalDependencies"][manifest["name"]] == manifest["version"]
    assert "scripts" not in manifest | launcher


def load_commands(binary):
    """Returns the offsets of the load commands of a Mach-O file, by their kind."""
    offsets, at = {}, 32
    for _ in range(struct.unpack_from("<I", binary, 16)[0]):
        kind, size = struct.unpack_from("<II", binary, at)
        offsets[kind] = at
        at += size
    return offsets


@pytest.mark.parametrize("architecture", ["amd64", "arm64"])
def test_the_tags_name_the_oldest_macos_of_the_binaries(architecture):
    binary = read_archive(only(f"clawd-*-darwin-{architecture}.tar.gz"))["clawd"]
    build_version = load_commands(binary)[0x32]
    assert struct.unpack_from("<I", binary, build_version + 12)[0] == 12 << 16


def test_the_binary_for_apple_silicon_has_a_valid_ad_hoc_signature():
    binary = read_archive(only("clawd-*-darwin-arm64.tar.gz"))["clawd"]
    (signature,) = struct.unpack_from("<I", binary, load_commands(binary)[0x1D] + 8)
    directory = signature + struct.unpack_from(">I", binary, signature + 16)[0]
    magic, _, _, flags, hashes, _, _, pages, signed = struct.unpack_from(">9I", binary, directory)
    ad_hoc = 2
    assert (magic, flags & ad_hoc, signed) == (0xFADE0C02, ad_hoc, signature)
    size = 1 << binary[directory + 39]
    expected = b"".join(hashlib.sha256(binary[at : min(at + size, signed)]).digest() for at in range(0, signed, size))
    assert binary[directory + hashes :][: 32 * pages] == expected


def test_the_formula_names_the_archives_with_their_checksums():
    subprocess.run(["ruby", "-wc", DIST / "clawd.rb"], check=True)
    subprocess.run(["sha256sum", "--check", "--quiet", "SHA256SUMS"], cwd=DIST, check=True)
    formula = (DIST / "clawd.rb").read_text()
    archives = re.findall(r'url ".*/(.*)"\s+sha256 "(.*)"', formula)
    assert len(archives) == 4
    for name, checksum in archives:
        assert f"{checksum}  {name}\n" in (DIST / "SHA256SUMS").read_text()
    assert set(re.findall(r'\.install "(.*?)"', formula)) <= set(read_archive(DIST / archives[0][0]))
