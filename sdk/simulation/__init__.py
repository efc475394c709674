"""The engine without servers, for ``ovnloom.sdk.testing`` and for commands such as ``plan``. Plugins do not import it."""
