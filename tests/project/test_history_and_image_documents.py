"""Run the examples of the how-to guides for histories and images."""

import doctest
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.project.test_cli_documents import HOW_TO, examples
from tests.support.image_kit import SAMPLES, Disk


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "images"),
    [
        ("check-a-history.md", []),
        ("compare-images.md", ["mx1", "mx2", "baddata", "disks/lost-sroot", "real/grow"]),
        ("check-a-sync-thread.md", ["disks/node-a", "disks/node-b", "mx1", "mx2"]),
    ],
)
def test_examples_print_the_documented_output(name, images, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    for image in images:
        Disk(Path(image).name, tmp_path, SAMPLES / Path(image).parent)
    shown = examples(HOW_TO / name)
    assert len(shown) > 1
    for command, output in shown:
        if command.startswith("cat "):
            Path(command.removeprefix("cat ")).write_text(output)
        finished = subprocess.run(["/bin/sh", "-c", command], capture_output=True, text=True, check=False)
        assert (finished.stdout.rstrip(), finished.stderr) == (output, "")
    if ">>>" in (HOW_TO / name).read_text():
        failed, attempted = doctest.testfile(str(HOW_TO / name), module_relative=False)
        assert attempted > failed == 0
