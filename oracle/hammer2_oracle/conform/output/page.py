"""Write conformance results as a self-contained HTML page."""

from pathlib import Path
from typing import Final

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from hammer2_oracle.conform.output import vote_pictures
from hammer2_oracle.conform.output.divergence import VoteDivergence
from hammer2_oracle.conform.output.pictures import Picture, picture
from hammer2_oracle.conform.output.results import Results, Row

ENVIRONMENT: Final = Environment(
    loader=FileSystemLoader(Path(__file__).parent),
    autoescape=True,
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
)


def html(results: Results) -> str:
    """Return the page."""
    return ENVIRONMENT.get_template("page.html").render(
        results=results,
        summary=". ".join(part.summary for part in results.parts),
        rows=[row for row in results.rows if row.message and row.group != "divergences"],
        pictures=[picture for row in results.rows if (picture := _picture(row))],
    )


def _picture(row: Row) -> Picture | None:
    if isinstance(row.divergence, VoteDivergence):
        return vote_pictures.picture(row.divergence, row.file)
    return None if row.divergence is None else picture(row.divergence, row.file)
