# The one image of the product. From the root of the checkout:
#
#     python -m ovnloom.cni.build build/cni                         # the CNI binaries
#     docker build -f deploy/image/Dockerfile -t ovnloom:0.4.0 .    # or: buildah bud --layers …
#
# Layers from what changes seldom to what changes often; the last one holds nothing but /opt/ovnloom/src/ovnloom, so that an
# archive of it alone is a new version for whoever has the others.
ARG BASE=docker.io/library/debian:trixie-slim

FROM ${BASE} AS base
# The name of a list in deploy/image/ovn, which pins the packages of OVN and Open vSwitch.
ARG OVN=25.03-host-26.03
COPY deploy/image/packages.txt deploy/image/fetch-ovn.sh /usr/share/ovnloom/
COPY deploy/image/ovn/ /usr/share/ovnloom/ovn/
# The sandbox's base has all packages, and the list that it was made from.
RUN cd /usr/share/ovnloom && if [ ! -e ovn.txt ]; then \
      apt-get update && apt-get install -y --no-install-recommends ca-certificates \
      && ./fetch-ovn.sh "ovn/$OVN.txt" "$(dpkg --print-architecture)" /tmp/ovn $(apt-get indextargets --format '$(REPO_URI)' "Label: Debian" | sort -u) \
      && apt-get install -y --no-install-recommends $(sed 's/#.*//' packages.txt) /tmp/ovn/*.deb \
      && cp "ovn/$OVN.txt" ovn.txt && rm -rf /var/lib/apt/lists/* /tmp/ovn \
      && find /usr/lib/cni -type f ! -name loopback ! -name portmap ! -name macvlan ! -name ipvlan -delete; \
    fi

FROM base AS dependencies
# What pip's own variables say about where packages come from (PIP_INDEX_URL, …) can be given as --build-arg.
ARG PIP_INDEX_URL
ARG PIP_EXTRA_INDEX_URL
ARG PIP_FIND_LINKS
ARG PIP_CERT
# With it, bytecode has no timestamps.
ARG SOURCE_DATE_EPOCH
COPY pyproject.toml deploy/image/python.txt deploy/image/ovnloom-src.pth /tmp/ovnloom/
# Installs the dependencies as python.txt locks them, and the command and the entry points of a package without files: those come last, by the path file.
RUN cd /tmp/ovnloom && touch README.md LICENSE \
 && python3 -m venv /opt/ovnloom \
 && sed -n '/^setuptools==/,/[0-9a-f]$/p' python.txt >setuptools.txt \
 && /opt/ovnloom/bin/pip install --no-cache-dir --requirement setuptools.txt \
 && /opt/ovnloom/bin/pip install --no-cache-dir --no-build-isolation --no-deps --requirement python.txt \
 && /opt/ovnloom/bin/pip install --no-cache-dir --no-build-isolation --no-deps . \
 && /opt/ovnloom/bin/pip uninstall --yes pip setuptools \
 && mv ovnloom-src.pth "$(/opt/ovnloom/bin/python -c 'import sysconfig; print(sysconfig.get_path("purelib"))')" \
 && ln -s /opt/ovnloom/bin/ovnloom /usr/local/bin/ovnloom \
 && rm -rf /tmp/ovnloom

FROM dependencies AS sources
COPY core /src/ovnloom/core
COPY sdk /src/ovnloom/sdk
COPY cli /src/ovnloom/cli
COPY plugins /src/ovnloom/plugins
COPY agent /src/ovnloom/agent
COPY central /src/ovnloom/central
COPY cni /src/ovnloom/cni
RUN find /src -name __pycache__ -prune -exec rm -rf {} + \
 && /opt/ovnloom/bin/python -m compileall -q --invalidation-mode checked-hash -s /src -p /opt/ovnloom/src /src

FROM dependencies
RUN ln -s "$(command -v busybox)" /usr/local/bin/traceroute && ln -s /kube-ovn/gobgp /usr/local/bin/gobgp
COPY build/cni/ /kube-ovn/bin/
COPY cni/shim.py /kube-ovn/bin/kube-ovn.py
COPY deploy/image/scripts/ /kube-ovn/
ENV PATH=/opt/ovnloom/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
WORKDIR /kube-ovn
ENTRYPOINT []
CMD ["ovnloom", "--help"]
COPY --from=sources /src/ /opt/ovnloom/src/
