printWidth: 100
# Prettier would format html`...` templates as HTML, in which a line break is a space. htm drops
# line breaks next to tags and expressions, so reformatting would add or remove visible spaces.
embeddedLanguageFormatting: "off"
