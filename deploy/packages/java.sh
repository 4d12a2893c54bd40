#!/bin/sh
# Packages the Java library: a Maven repository, and each variant with its dependencies for use without Maven.
# Then runs the README's example from the unpacked package, with both variants.
set -eu
if [ $# -ne 2 ]; then
    echo "usage: $0 FERRYMQ_BINARY OUTPUT_DIRECTORY" >&2
    exit 2
fi
ferrymq=$(realpath -e "$1")
root=$(realpath "$(dirname "$0")/../..")
name=ferrymq-java-$(sed -n 's,^  <version>\(.*\)</version>,\1,p' "$root/clients/java/pom.xml")
package=$(realpath -e "$2")/$name.zip
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

mvn --batch-mode --quiet --file "$root/clients/java/pom.xml" deploy -Dmaven.install.skip \
    -Doutput="$work/build" -DaltDeploymentRepository="package::file://$work/$name/repository"
mkdir "$name/jakarta" "$name/javax"
cp build/ferrymq-jms/*.jar build/ferrymq-jms/lib/*.jar "$name/jakarta"
cp build/ferrymq-jms-javax/*.jar build/ferrymq-jms-javax/lib/*.jar "$name/javax"
cp "$root/LICENSE" "$name"
"$root/clients/java/wildfly/module.sh" "$name/jakarta" "$name/wildfly"
jar --create --no-manifest --file "$package" "$name"
rm -r "$name" build

jar --extract --file "$package"
for api in jakarta javax; do
    {
        echo "import $api.jms.*; import io.ferrymq.jms.*; class Example { public static void main(String[] arguments) {"
        sed -n '/^```java$/,/^```$/{/^```/!p}' "$root/README.md"
        echo '}}'
    } >Example.java
    "$root/deploy/packages/smoke-test.sh" "$ferrymq" sh -ec 'java -cp "$1/*" "$2"; "$0" get ORDERS | grep "^order "' \
        "$ferrymq" "$work/$name/$api" "$work/Example.java"
done
