"""What is shipped: a wheel and an sdist, installed into a fresh environment and tried."""

from __future__ import annotations

import ast
import graphlib
import subprocess
import sys
import sysconfig
import tarfile
import venv
import zipfile
from pathlib import Path

import pytest

from openclaw_rating import __version__
from openclaw_rating.testing import ClawdProcess

ROOT = Path(__file__).resolve().parents[1]

TRY = """
import re, sys
from importlib.metadata import requires, version
from openclaw_rating import OpenClawClient, TokenBucket
import openclaw_rating.integrations, openclaw_rating.testing
assert "site-packages" in openclaw_rating.__file__, openclaw_rating.__file__
assert version("openclaw-rating-sdk") == openclaw_rating.__version__ == sys.argv[2]
needed = [one for one in requires("openclaw-rating-sdk") if "extra ==" not in one]
assert sorted(re.split(r"\\W", one)[0] for one in needed) == ["httptools", "httpx2"], needed
assert not openclaw_rating._light.HAS_PARSER  # The SDK must work where httptools has no wheel.
with OpenClawClient(base_url=sys.argv[1]) as client:
    assert TokenBucket(client=client, capacity=1, refill_rate=1, interval_seconds=3600).consume(sys.argv[3])
"""


def run(*argv: str | Path) -> str:
    done = subprocess.run([str(one) for one in argv], capture_output=True, text=True, check=False, cwd=ROOT)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def dist(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Both forms, the wheel built from the sdist, as an index would."""
    out = tmp_path_factory.mktemp("dist")
    run(sys.executable, "-m", "build", "--no-isolation", "--outdir", out, ROOT)
    return out


def test_the_wheel_has_what_it_should(dist: Path) -> None:
    (wheel,) = dist.glob("*.whl")
    assert wheel.name == f"openclaw_rating_sdk-{__version__}-py3-none-any.whl"
    run(sys.executable, "-m", "check_wheel_contents", wheel)
    names = zipfile.ZipFile(wheel).namelist()
    assert "openclaw_rating/py.typed" in names
    assert any(name.endswith("licenses/LICENSE") for name in names)
    assert {name.split("/")[0] for name in names} == {
        "openclaw_rating",
        f"openclaw_rating_sdk-{__version__}.dist-info",
    }


def test_the_sdist_can_be_worked_with(dist: Path) -> None:
    (sdist,) = dist.glob("*.tar.gz")
    with tarfile.open(sdist) as archive:
        names = {name.split("/", 1)[1] for name in archive.getnames() if "/" in name}
    for wanted in ("pyproject.toml", "README.md", "CHANGELOG.md", "LICENSE", "tests/conftest.py", "docs/reference.md"):
        assert wanted in names
    assert not any(".venv" in name or "__pycache__" in name for name in names)


def test_it_installs_and_works(dist: Path, tmp_path: Path, clawd: ClawdProcess, key: str) -> None:
    """In a fresh environment; what it needs is taken from this one, since the network is not what is tried."""
    (archive,) = dist.glob("*.whl")  # built from the sdist, so this tries both
    venv.create(tmp_path / "venv", with_pip=False)
    python = tmp_path / "venv" / "bin" / "python"
    run(
        Path(sys.executable).parent / "uv",
        "pip",
        "install",
        "--quiet",
        "--offline",
        "--no-deps",
        "--python",
        python,
        archive,
    )
    site = run(python, "-c", "import sysconfig; print(sysconfig.get_path('purelib'))").strip()
    for name in ("httpx2", "httpcore2", "h11", "anyio", "idna", "truststore", "typing_extensions", "exceptiongroup"):
        for source in Path(sysconfig.get_path("purelib")).glob(f"{name}*"):
            (Path(site) / source.name).symlink_to(source)
    run(python, "-I", "-W", "error", "-c", TRY, clawd.url, __version__, key)


def test_the_modules_import_only_downwards() -> None:
    root = Path(__file__).parents[1] / "src" / "openclaw_rating"
    imports: dict[Path, set[Path]] = {}
    for path in root.rglob("*.py"):
        imports[path] = set()
        for node in ast.walk(ast.parse(path.read_text("utf-8"))):
            if isinstance(node, ast.ImportFrom) and node.level:
                source = path.parents[node.level - 1].joinpath(*(node.module or "").split("."))
                for name in node.names:
                    places = source / f"{name.name}.py", source.with_suffix(".py"), source / "__init__.py"
                    imports[path].add(next(filter(Path.exists, places)))
    order = list(graphlib.TopologicalSorter(imports).static_order())  # A cycle raises an error.
    assert order.index(root / "_nodes.py") < order.index(root / "_reports.py") < order.index(root / "_core.py")
