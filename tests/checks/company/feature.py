"""What a file in ``features`` implements. Each such file joins every history by itself."""

import pkgutil
from contextlib import contextmanager
from importlib import import_module
from pathlib import Path

OFFICER = "officer"
"""The user who erases."""

SHOP = "shop"
"""The user of the company's own application, which writes the customers' data."""


def step(method):
    """Mark a method as something that happens to the company. It returns what it did, as text."""
    method.role = "step"
    return method


def absence(method):
    """Mark a generator that makes a holder of records unavailable, and brings it back.

    It yields the holder's name, which the status of an erasure must show until then.
    """
    method = contextmanager(method)
    method.role = "absence"
    return method


class Feature:
    """A part of the company: its users and programs, its work, and what its readers must see."""

    NEEDS = ()
    """The files of the features that start first, and without which it is left out."""

    AFTER = ()
    """The files of other features that start first."""

    IS_HEAVY = False
    """Whether it runs costly programs. The short history leaves it out, and so do some seeds."""

    def __init__(self, company):
        self.company, self.site, self.model = company, company.site, company.model
        self.chance = company.chance

    def start(self):
        """Add topics and users, with only the rights that the manual lists, and start programs."""

    def welcome(self, customers):
        """Write the first data of new customers."""

    def work(self, customers):
        """Write some data of these customers, each record with a new marker."""

    def before_erasure(self, customer):
        """Do what the manual asks before an erasure."""

    def topics_by_key(self):
        """Return the topics whose key is the customer's id."""
        return []

    def conditions(self, customer):
        """Return the values of ``--where`` that select a customer in the other topics."""
        return []

    def after_erasure(self, customer):
        """Write what arrives late for a customer who is erased."""

    def differences(self):
        """Yield how the readers differ from the model now. They get time to catch up."""
        return ()

    def contents(self):
        """Return the markers that a backup must have now, by topic."""
        return {}

    def places(self):
        """Yield each place outside the topics' readers with the markers that it has."""
        return ()

    def finish(self):
        """Make last checks, which may leave copies that an erasure would not reach."""

    def methods(self, role):
        found = (getattr(self, name) for name in dir(type(self)))
        return [each for each in found if getattr(each, "role", None) == role]


def feature_classes(without=()):
    """Return the class of each file, by the file's name, in the order in which they start."""
    folder, found = Path(__file__).with_name("features"), {}

    def add(name):
        module = import_module(f"{__package__}.features.{name}")
        (kind,) = (x for x in Feature.__subclasses__() if x.__module__ == module.__name__)
        for earlier in (*kind.NEEDS, *kind.AFTER):
            add(earlier)
        if name not in without and found.keys() >= {*kind.NEEDS}:
            found.setdefault(name, kind)

    for each in pkgutil.iter_modules([str(folder)]):
        add(each.name)
    return found
