"""The translation of each construct of the models' dialect into kernel source."""
