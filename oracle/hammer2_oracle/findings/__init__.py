"""Every finding by id, with its counterexamples, as text, Markdown and JSON. See ``catalogue``."""
