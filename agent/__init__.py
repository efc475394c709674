"""The daemon of each node."""

from ovnloom.agent.base import moved_modules

moved_modules.install()
