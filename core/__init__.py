"""What all plugins stand on. Features live in ``ovnloom.plugins``; authors of plugins import ``ovnloom.sdk``."""

from ovnloom.core.base import moved_modules

moved_modules.install()
