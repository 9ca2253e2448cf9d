"""The built-in trigger sources new_mail and new_rows."""
