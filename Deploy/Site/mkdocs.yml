# The configuration for Deploy/build-site. hooks.py derives the navigation from Specs/README.md.
site_name: Warbler
docs_dir: ../../Specs
hooks: [hooks.py]
# With file names in the links, the site works on any web server and under any path.
use_directory_urls: false

strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  # The theme would load its fonts from another host.
  font: false
  palette: {primary: teal, accent: teal}
  features: [content.code.copy, navigation.indexes, navigation.prune, search.highlight]

plugins:
  - search:
      # The plugin puts zero-width spaces between Chinese words. Dots and underscores divide the names of settings.
      separator: '[\s\u200b\-_.,:;/()`"，。、：；（）]+'

markdown_extensions:
  - toc:
      permalink: true
      toc_depth: 3
      # The same anchors as on a Git forge and in the console.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
