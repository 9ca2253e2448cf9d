"""The CSV and Excel readers behind File.rows()."""
