"""Code behind names that the other modules of ``ovnloom.sdk`` export. Plugins do not import it."""
