- semver: ${VERSION}-1
  date: ${DATE}
  packager: OpenClaw <clawd@openclaw.example>
  deb:
    urgency: medium
    distributions: [stable]
  changes:
    - note: See CHANGELOG.md at https://github.com/openclaw/clawd.
