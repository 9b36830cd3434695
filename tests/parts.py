"""The parts into which `.ci/run` divides the tests. This script needs only the standard library.

parts.py names            print the names of the parts
parts.py folders PART...  print their folders
parts.py times FILE       print the time of each part and folder in a JUnit file
"""

import sys
from collections import Counter
from pathlib import Path
from xml.etree import ElementTree

ROOT = Path(__file__).parents[1]
NAMED_FOLDERS = {
    "grading": "tests/archives tests/grade tests/handout tests/presubmit tests/releases tests/starter tests/update",
    "docs": "tests/docs",
    "graded": "tests/graded tests/lab_helpers tests/editions tests/examples examples/raft examples/transactions",
    "solutions": "tests/mistakes tests/mutants tests/solutions tests/stages",
    "go": "tests/building tests/go",
}
"""All other folders are in the part `harness`. So a new folder always has a part."""


def parts():
    """Return the folders of each part."""
    named = {part: folders.split() for part, folders in NAMED_FOLDERS.items()}
    others = {f"tests/{file.parent.name}" for file in ROOT.glob("tests/*/test_*.py")}.difference(*named.values())
    return {"harness": sorted(others), **named}


def times(results):
    """Yield the rows of a table. Tests run side by side, so the sum of their seconds is more than the run took."""
    counts, seconds = Counter(), Counter()
    for case in ElementTree.parse(results).iter("testcase"):
        folder = "/".join(case.get("classname", "").split(".")[:2])
        counts[folder] += 1
        seconds[folder] += float(case.get("time", 0))

    def row(name, folders):
        spent = sum(seconds[folder] for folder in folders)
        share = spent / (seconds.total() or 1)
        return f"{name:<26}{sum(counts[folder] for folder in folders):>6}{spent:>9.0f}{share:>7.1%}"

    yield f"{'part and folder':<26}{'tests':>6}{'seconds':>9}{'share':>7}"
    for part, folders in parts().items():
        ran = [folder for folder, _ in seconds.most_common() if folder in folders]
        if ran:
            yield row(part, ran)
            yield from (row(f"  {folder}", [folder]) for folder in ran)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["names"]:
            print(*parts())
        case ["folders", *names]:
            for name in names:
                print(*parts()[name])
        case ["times", file]:
            print(*times(file), sep="\n")
        case _:
            sys.exit(__doc__)
