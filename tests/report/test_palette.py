"""Check the colours of the diagram and the panel: they must be easy to tell apart, also with colour blindness."""

import re
from itertools import combinations
from typing import Final

import pytest

from labs.support.paths import HARNESS_FOLDER

Colour = tuple[float, float, float]

SHEETS: Final = ("support/page.css", "report/static/diagram.css", "report/static/table.css", "live/static/panel.css")
STYLE: Final = "".join((HARNESS_FOLDER / sheet).read_text() for sheet in SHEETS)
PAIRS: Final = {
    name: (light, dark)
    for name, light, dark in re.findall(r"--([\w-]+): light-dark\((#[0-9a-f]{6}), (#[0-9a-f]{6})\)", STYLE)
}
TEXTS: Final = (
    *("ink", "soft", "request", "bad", "mark", "past", "future", "cut", "dead", "primary"),
    *("runs", "paused", "second", "tapped"),
    *(f"cell-{number}" for number in range(8)),
)
"""Colours for text."""
LINES: Final = ("reply", "read-edge", "write-edge", "backup", "line")
MEANINGS: Final = (
    *(("request", "bad", "mark"), ("past", "future"), ("read-edge", "write-edge"), ("primary", "mark")),
    *(("runs", "bad"), ("line", "request"), ("tapped", "request")),
)
"""Groups of colours that appear next to each other and have different meanings."""

# Machado, Oliveira and Fernandes, "A physiologically-based model for simulation of color vision deficiency", 2009:
# how linear red, green and blue look if one kind of cone cell is missing.
SIGHTS: Final[dict[str, tuple[Colour, Colour, Colour]]] = {
    "usual": ((1, 0, 0), (0, 1, 0), (0, 0, 1)),
    "protanopia": ((0.152286, 1.052583, -0.204868), (0.114503, 0.786281, 0.099216), (-0.003882, -0.048116, 1.051998)),
    "deuteranopia": ((0.367322, 0.860646, -0.227968), (0.280085, 0.672501, 0.047413), (-0.011820, 0.042940, 0.968881)),
    "tritanopia": ((1.255528, -0.076749, -0.178779), (-0.078411, 0.930809, 0.147602), (0.004733, 0.691367, 0.303900)),
}
FAR: Final = 0.09
"""The distance in OKLab at which two colours can be told apart in thin lines."""


def linear(colour: str) -> Colour:
    """Convert `#rrggbb` to linear red, green and blue."""
    parts = [int(colour[at : at + 2], 16) / 255 for at in (1, 3, 5)]
    red, green, blue = (part / 12.92 if part <= 0.04045 else ((part + 0.055) / 1.055) ** 2.4 for part in parts)
    return red, green, blue


def seen(colour: Colour, sight: str) -> Colour:
    """Return a colour as people with this kind of colour vision see it."""
    red, green, blue = (
        min(1.0, max(0.0, sum(a * b for a, b in zip(row, colour, strict=True)))) for row in SIGHTS[sight]
    )
    return red, green, blue


def oklab(colour: Colour) -> Colour:
    """Convert a colour to OKLab (Ottosson, 2020).

    There, the distance between two colours is the difference that people see.
    """
    red, green, blue = colour
    long = (0.4122214708 * red + 0.5363325363 * green + 0.0514459929 * blue) ** (1 / 3)
    middle = (0.2119034982 * red + 0.6806995451 * green + 0.1073969566 * blue) ** (1 / 3)
    short = (0.0883024619 * red + 0.2817188376 * green + 0.6299787005 * blue) ** (1 / 3)
    return (
        0.2104542553 * long + 0.7936177850 * middle - 0.0040720468 * short,
        1.9779984951 * long - 2.4285922050 * middle + 0.4505937099 * short,
        0.0259040371 * long + 0.7827717662 * middle - 0.8086757660 * short,
    )


def contrast(one: str, other: str) -> float:
    """Return the contrast as defined by WCAG 2.2, from 1 (none) to 21 (black on white)."""
    light = [sum(a * b for a, b in zip((0.2126, 0.7152, 0.0722), linear(each), strict=True)) for each in (one, other)]
    return (max(light) + 0.05) / (min(light) + 0.05)


@pytest.mark.parametrize("mode", [0, 1], ids=["light", "dark"])
def test_texts_have_enough_contrast(mode: int) -> None:
    paper, stripe = PAIRS["paper"][mode], PAIRS["stripe"][mode]
    for name in TEXTS:
        assert min(contrast(PAIRS[name][mode], ground) for ground in (paper, stripe)) >= 4.5, name
    for name in LINES:
        assert contrast(PAIRS[name][mode], paper) >= 3, name
    for ground in ("read", "write"):
        assert contrast(PAIRS["ink"][mode], PAIRS[ground][mode]) >= 4.5, ground


@pytest.mark.parametrize("sight", SIGHTS)
@pytest.mark.parametrize("mode", [0, 1], ids=["light", "dark"])
def test_colours_with_different_meanings_can_be_told_apart(mode: int, sight: str) -> None:
    for group in MEANINGS:
        for one, other in combinations(group, 2):
            places = [oklab(seen(linear(PAIRS[name][mode]), sight)) for name in (one, other)]
            distance = sum((a - b) ** 2 for a, b in zip(*places, strict=True)) ** 0.5
            assert distance >= FAR, (one, other, round(distance, 3))
