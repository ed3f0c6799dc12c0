class Clawd < Formula
  desc "Cap what AI agents spend"
  homepage "https://github.com/openclaw/clawd"
  version "${version}"
  license "Apache-2.0"

  on_macos do
    on_arm do
      url "${darwin_arm64_url}"
      sha256 "${darwin_arm64_sha256}"
    end
    on_intel do
      url "${darwin_amd64_url}"
      sha256 "${darwin_amd64_sha256}"
    end
  end

  on_linux do
    on_arm do
      url "${linux_arm64_url}"
      sha256 "${linux_arm64_sha256}"
    end
    on_intel do
      url "${linux_amd64_url}"
      sha256 "${linux_amd64_sha256}"
    end
  end

  def install
    bin.install "clawd"
    man1.install Dir["man/*.1"]
    bash_completion.install "completions/clawd.bash" => "clawd"
    zsh_completion.install "completions/clawd.zsh" => "_clawd"
    fish_completion.install "completions/clawd.fish"
    doc.install "THIRD-PARTY-LICENSES"
  end

  test do
    assert_match version.to_s, shell_output("#{bin}/clawd version")
  end
end
