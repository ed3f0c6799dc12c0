"""The version of the distribution, in the one place the build reads it from."""

__version__ = "0.11.0"
