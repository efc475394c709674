# Zensical's settings. generate.py adds `nav` from docs/README.md, and `site_url`.
site_name: ovnloom
site_description: A network for Kubernetes clusters, built on OVN
docs_dir: pages
extra_css: [assets/style.css]

theme:
  variant: modern
  font: false  # the system's: others would come from Google
  icon: {logo: lucide/network}
  features: [content.code.copy, navigation.footer, navigation.sections, navigation.tabs, navigation.top, search.highlight]
  palette:
    - media: (prefers-color-scheme)
      toggle: {icon: lucide/sun-moon, name: Switch to light mode}
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: lucide/sun, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: lucide/moon, name: Follow the system}

plugins:
  - search:
      # The default also splits at underscores, so that ip_address would find every page about addresses.
      separator: '[\s\-,;:!?=\[\]()\\"`/]+|\.(?!\d)'

markdown_extensions:  # for the headings; pages.py renders the rest
  - attr_list
  - toc: {permalink: true, toc_depth: 3}
