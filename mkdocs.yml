# `make docs` builds this. tools/manual.py derives the navigation from docs/README.md.
site_name: hammer2-cluster
site_dir: build/site
strict: true
hooks: [tools/manual.py]

theme:
  name: material
  font: false # the site loads nothing from other hosts
  features: [content.code.copy, navigation.sections, navigation.footer, search.highlight]
  palette:
    - { media: "(prefers-color-scheme: light)", scheme: default, primary: blue grey }
    - { media: "(prefers-color-scheme: dark)", scheme: slate, primary: blue grey }
extra_css: [site.css]

not_in_nav: /reference/findings/
validation:
  links: { anchors: warn, unrecognized_links: warn }

markdown_extensions:
  - tables
  - pymdownx.highlight
  - pymdownx.superfences
  - toc: { permalink: true, toc_depth: 4 }

plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          paths: [spec, impl, proofs, reference, oracle]
          options:
            heading_level: 3
            inherited_members: true
            members_order: source
            merge_init_into_class: true
            preload_modules: [hammer2_spec] # the operations export some of its names
            show_root_heading: true
            show_signature_annotations: true
            separate_signature: true
            show_source: false
