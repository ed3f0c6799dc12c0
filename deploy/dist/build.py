"""Adds the archives, wheels, npm packages and the Homebrew formula to dist/: build.py VERSION LDFLAGS [SYSTEM/ARCHITECTURE]...

Without platforms, it builds all. The same commit gives the same bytes. `make dist` runs it with the tools that it needs.
"""

import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import zipfile
from dataclasses import dataclass
from pathlib import Path
from string import Template

from packaging.version import Version

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
DIST = ROOT / "dist"
# The name on PyPI and npm. "clawd" belongs to somebody else there.
NAME = "openclaw-clawd"
HOMEPAGE = "https://github.com/openclaw/clawd"
SUMMARY = "Cap what AI agents spend"
LICENSES = ("LICENSE", "THIRD-PARTY-LICENSES")


@dataclass(frozen=True)
class Platform:
    system: str
    architecture: str
    npm_system: str
    npm_cpu: str
    wheel_tags: tuple[str, ...]

    @property
    def binary(self) -> str:
        return "clawd.exe" if self.system == "windows" else "clawd"

    @property
    def npm_name(self) -> str:
        return f"{NAME}-{self.npm_system}-{self.npm_cpu}"


# The binaries for Linux are static, so they run with any C library. Go 1.26 needs macOS 12.
PLATFORMS = {
    "linux/amd64": Platform("linux", "amd64", "linux", "x64", ("manylinux_2_17_x86_64", "musllinux_1_2_x86_64")),
    "linux/arm64": Platform("linux", "arm64", "linux", "arm64", ("manylinux_2_17_aarch64", "musllinux_1_2_aarch64")),
    "darwin/amd64": Platform("darwin", "amd64", "darwin", "x64", ("macosx_12_0_x86_64",)),
    "darwin/arm64": Platform("darwin", "arm64", "darwin", "arm64", ("macosx_12_0_arm64",)),
    "windows/amd64": Platform("windows", "amd64", "win32", "x64", ("win_amd64",)),
}


def run(*command: str | Path, **environment: str) -> bytes:
    return subprocess.run(command, cwd=ROOT, env=os.environ | environment, stdout=subprocess.PIPE, check=True).stdout


def copy(names: tuple[str, ...], source: Path, target: Path) -> None:
    target.mkdir(parents=True, exist_ok=True)
    for name in names:
        shutil.copy(source / name, target)


def normalise_modes(directory: Path) -> None:
    """The umask of the machine must not show in a package."""
    run("chmod", "-R", "u=rwX,go=rX", directory)


@dataclass(frozen=True)
class Release:
    version: str
    ldflags: str
    epoch: int
    stage: Path

    def compile(self, target: Path, **environment: str) -> None:
        run(
            "go",
            "build",
            "-trimpath",
            "-buildvcs=auto",
            "-ldflags",
            self.ldflags,
            "-o",
            target,
            "./cmd/clawd",
            CGO_ENABLED="0",
            **environment,
        )

    def write_common_files(self) -> None:
        """The manual and the completions are the program's own, so it is built for this machine first."""
        native, common = self.stage / "native", self.stage / "common"
        self.compile(native)
        run("go", "build", "-o", self.stage / "describe", "./tools/release")
        copy(("LICENSE", "README.md", "CHANGELOG.md"), ROOT, common)
        (common / "man").mkdir()
        (common / "completions").mkdir()
        run(native, "man", common / "man", SOURCE_DATE_EPOCH=str(self.epoch))
        for shell, suffix in {"bash": "bash", "zsh": "zsh", "fish": "fish", "powershell": "ps1"}.items():
            (common / "completions" / f"clawd.{suffix}").write_bytes(run(native, "completion", shell))

    def archive_name(self, platform: Platform) -> str:
        return f"clawd-{self.version}-{platform.system}-{platform.architecture}"

    def write_archive(self, platform: Platform) -> Path:
        """Also writes the bill of materials, and returns the directory with the contents of the archive."""
        name = self.archive_name(platform)
        files = self.stage / name
        shutil.copytree(self.stage / "common", files)
        self.compile(files / platform.binary, GOOS=platform.system, GOARCH=platform.architecture)
        (files / "THIRD-PARTY-LICENSES").write_bytes(run(self.stage / "describe", "licenses", files / platform.binary))
        (DIST / f"{name}.cdx.json").write_bytes(run(self.stage / "describe", "sbom", files / platform.binary))
        normalise_modes(files)
        if platform.system == "windows":
            with zipfile.ZipFile(DIST / f"{name}.zip", "w") as archive:
                for path in sorted(filter(Path.is_file, files.rglob("*"))):
                    entry = zipfile.ZipInfo(str(path.relative_to(self.stage)), time.gmtime(self.epoch)[:6])
                    archive.writestr(entry, path.read_bytes(), zipfile.ZIP_DEFLATED)
        else:
            fixed = ("--sort=name", "--owner=0", "--group=0", "--numeric-owner", f"--mtime=@{self.epoch}")
            run("tar", *fixed, "--use-compress-program=gzip -n", "-C", self.stage, "-cf", DIST / f"{name}.tar.gz", name)
        return files

    def write_wheel(self, platform: Platform, files: Path) -> None:
        """The binary is a script of the wheel. Installers put it on the PATH as it is, so no Python runs before it."""
        version = Version(self.version)
        name = f"{NAME.replace('-', '_')}-{version}"
        wheel = self.stage / f"wheel-{files.name}"
        info = wheel / f"{name}.dist-info"
        copy((platform.binary,), files, wheel / f"{name}.data" / "scripts")
        copy(LICENSES, files, info / "licenses")
        metadata = [
            "Metadata-Version: 2.4",
            f"Name: {NAME}",
            f"Version: {version}",
            f"Summary: {SUMMARY}",
            f"Project-URL: Homepage, {HOMEPAGE}",
            "License-Expression: Apache-2.0",
            *(f"License-File: {file}" for file in LICENSES),
            "Description-Content-Type: text/markdown",
        ]
        (info / "METADATA").write_text("\n".join(metadata) + "\n\n" + (HERE / "README.md").read_text())
        tags = "".join(f"Tag: py3-none-{tag}\n" for tag in platform.wheel_tags)
        (info / "WHEEL").write_text(f"Wheel-Version: 1.0\nGenerator: clawd\nRoot-Is-Purelib: false\n{tags}")
        normalise_modes(wheel)
        run(sys.executable, "-m", "wheel", "pack", "--dest-dir", DIST, wheel, SOURCE_DATE_EPOCH=str(self.epoch))

    @property
    def npm_version(self) -> str:
        """npm drops what follows a plus sign, which would make a rehearsal look like its release."""
        return self.version.replace("+", "-")

    def write_npm_package(self, name: str, fields: dict[str, object]) -> None:
        package = self.stage / name
        common = {"name": name, "version": self.npm_version, "description": SUMMARY, "homepage": HOMEPAGE, "license": "Apache-2.0"}
        (package / "package.json").write_text(json.dumps(common | fields, indent=2) + "\n")
        normalise_modes(package)
        run("npm", "pack", "--silent", "--pack-destination", DIST, package, npm_config_cache=str(self.stage / "npm-cache"))

    def write_npm_binary(self, platform: Platform, files: Path) -> None:
        copy((platform.binary, *LICENSES), files, self.stage / platform.npm_name)
        self.write_npm_package(platform.npm_name, {"os": [platform.npm_system], "cpu": [platform.npm_cpu], "preferUnplugged": True})

    def write_npm_launcher(self) -> None:
        copy(("clawd.js", "README.md"), HERE, self.stage / NAME)
        copy(("LICENSE",), ROOT, self.stage / NAME)
        binaries = {platform.npm_name: self.npm_version for platform in PLATFORMS.values()}
        self.write_npm_package(NAME, {"bin": {"clawd": "clawd.js"}, "engines": {"node": ">=18"}, "optionalDependencies": binaries})

    def write_formula(self) -> None:
        values = {"version": self.version}
        for platform in PLATFORMS.values():
            if platform.system != "windows":
                archive, key = DIST / f"{self.archive_name(platform)}.tar.gz", f"{platform.system}_{platform.architecture}"
                values[f"{key}_url"] = f"{HOMEPAGE}/releases/download/v{self.version}/{archive.name}"
                values[f"{key}_sha256"] = checksum(archive)
        (DIST / "clawd.rb").write_text(Template((HERE / "clawd.rb").read_text()).substitute(values))


def checksum(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()


def main(version: str, ldflags: str, *platforms: str) -> None:
    if unknown := set(platforms) - set(PLATFORMS):
        sys.exit(f"dist: {', '.join(unknown)} is not one of the platforms {', '.join(PLATFORMS)}")
    DIST.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as stage:
        release = Release(version.removeprefix("v"), ldflags, int(run("git", "log", "-1", "--format=%ct")), Path(stage))
        release.write_common_files()
        for name in platforms or PLATFORMS:
            print(f"dist: {name}", file=sys.stderr)
            files = release.write_archive(PLATFORMS[name])
            release.write_wheel(PLATFORMS[name], files)
            release.write_npm_binary(PLATFORMS[name], files)
        release.write_npm_launcher()
        if not platforms:
            release.write_formula()
    sums = DIST / "SHA256SUMS"
    sums.write_text("".join(f"{checksum(path)}  {path.name}\n" for path in sorted(DIST.iterdir()) if path != sums))


if __name__ == "__main__":
    main(*sys.argv[1:])
