#!/bin/sh
# Writes the module in which WildFly's generic JMS adapter looks for its provider.
set -eu
if [ $# -ne 2 ]; then
    echo "usage: $0 DIRECTORY_OF_JARS MODULES_DIRECTORY" >&2
    exit 2
fi
module=$2/org/jboss/genericjms/provider/main
mkdir -p "$module"
cp "$1"/ferrymq-jms-*.jar "$1"/qpid-jms-*.jar "$1"/proton-j-*.jar "$1"/netty-*.jar "$module"
cd "$module"
cat >module.xml <<END
<module xmlns="urn:jboss:module:1.9" name="org.jboss.genericjms.provider">
  <resources>
$(printf '    <resource-root path="%s"/>\n' *.jar)
  </resources>
  <dependencies>
$(printf '    <module name="%s"/>\n' java.se jdk.unsupported jakarta.jms.api org.slf4j)
  </dependencies>
</module>
END
