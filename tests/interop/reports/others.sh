# shellcheck shell=bash disable=SC2016,SC2034,SC2154 # ../reports.sh shares its variables, and the checks expand their own.
# Go, Ruby, and the tools that need no observer.

begin
variables=(GOCACHE="$tools/go-cache" CGO_ENABLED=0)
mkdir hello
printf 'module example.org/a\n\ngo 1.19\n' >go.mod
printf 'package main\n\nfunc main() { print("hello") }\n' >hello/main.go
cat >a_test.go <<'END'
package a

import ("os/exec"; "testing")

func TestPlain(t *testing.T) {
	if out, _ := exec.Command("sh", "-c", "saw plain; go run ./hello").CombinedOutput(); string(out) != "hello" {
		t.Fatal(string(out))
	}
}
END
printf '//go:build tagged\n\npackage a\n\nimport "testing"\n\nfunc TestTagged(t *testing.T) { t.Fail() }\n' >tagged_test.go
printf 'GOFLAGS ?= -tags=tagged\nexport GOFLAGS\ntest:\n\tgo test -count=1 -vet=off .\n' >Makefile
same 0 'saw script; go env GOFLAGS >>seen; go test -count=1 -vet=off ./...' 'passed TestPlain'
same 2 make 'failed TestTagged, passed TestPlain'
same 0 'go test -count=1 -vet=off . | cut -f 1,2 >>seen' ''
same 0 'go test -count=1 -vet=off -json .' 'passed TestPlain'

begin
mkdir spec
cat >spec/a_spec.rb <<'END'
RSpec.describe "sum" do
  it("plain") { system("saw", "plain #{defined?(JSON)}") }
  it("later")
  it("starts <RSpec>") { expect(system("rspec inner.rb")).to be false }
end
END
echo 'RSpec.describe("inner") { it("fails") { raise } }' >inner.rb
echo '--format documentation' >.rspec
groups=1 same 0 'saw script; rspec | grep -x "  plain"' \
    'skipped sum later in ./spec/a_spec.rb, passed sum plain in ./spec/a_spec.rb, passed sum starts <RSpec> in ./spec/a_spec.rb'
same 0 'SPEC_OPTS="${SPEC_OPTS:--e plain}" rspec --format json --out own.json && test -s own.json' 'passed sum plain'
echo 'require "absent"' >spec/b_spec.rb
same 1 'saw script; rspec' 'failed '
echo 'require "minitest/autorun"; describe("a") { it("plain") { system("saw plain") } }' >mini.rb
same 0 'ruby mini.rb' 'passed '

begin
printf '%s\n' 'add_test(plain saw plain)' 'add_test(flaky sh -c "test -e tried || ! touch tried")' >CTestTestfile.cmake
same 0 'ctest --repeat until-pass:2' 'passed flaky, passed plain, retried flaky'
printf '%s\n' "project('a')" "test('plain', find_program('saw'), args: 'plain')" >meson.build
same 0 'meson setup build && meson test -C build' 'passed plain'
same 0 'perl -MTest::More=tests,1 -e "ok !system(q(saw plain)), q(plain)"' 'passed plain'

begin
mkdir src
printf '[package]\nname = "a"\nedition = "2024"\n' >Cargo.toml
echo '#[test] fn plain() { std::process::Command::new("saw").arg("plain").status().unwrap(); }' >src/lib.rs
variables=(PATH="$(cd "$REDLATCH_ROOT" && rustc --print sysroot)/bin:$search_path" CARGO_TARGET_DIR="$work/target")
same 0 'cargo test --lib' 'passed plain'

begin
mkdir -p src/test/java
cat >src/test/java/ATest.java <<'END'
public class ATest {
    @org.junit.Test public void plain() throws Exception { new ProcessBuilder("saw", "plain").start().waitFor(); }
}
END
debian=/usr/share/maven-repo
plugins=
for name in resources compiler surefire; do
    versions=("$debian/org/apache/maven/plugins/maven-$name-plugin"/[0-9]*[0-9])
    plugins+="<plugin><artifactId>maven-$name-plugin</artifactId><version>${versions[0]##*/}</version></plugin>"
done
echo "<settings><mirrors><mirror><id>debian</id><mirrorOf>*</mirrorOf><url>file://$debian</url></mirror></mirrors></settings>" >settings.xml
cat >pom.xml <<END
<project>
  <modelVersion>4.0.0</modelVersion><groupId>example</groupId><artifactId>a</artifactId><version>1</version>
  <properties><maven.compiler.source>11</maven.compiler.source><maven.compiler.target>11</maven.compiler.target></properties>
  <dependencies><dependency><groupId>junit</groupId><artifactId>junit</artifactId><version>4.x</version></dependency></dependencies>
  <build><plugins>$plugins</plugins></build>
</project>
END
printf '%s\n' 'apply plugin: "java"' "repositories { maven { url 'file://$debian' } }" \
    'dependencies { testImplementation "junit:junit:4.x" }' >build.gradle
variables=(JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 GRADLE_USER_HOME="$work/gradle")
same 0 "mvn -B -q -s settings.xml -Dmaven.repo.local=$work/maven test" 'passed plain'
same 0 'gradle --no-daemon --offline test' 'passed plain'
