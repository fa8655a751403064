"""The results of a conformance test as text, JSON, JUnit XML, HTML and saved divergences."""
