# The build context is the directory that context.sh writes.
FROM scratch
COPY rootfs /
# Writable by group 0, so that any user id in that group can run the image.
COPY --chown=10001:0 state /var/lib
USER 10001:0
ENV PATH=/usr/bin
VOLUME /var/lib/ferrymq
EXPOSE 1414 5671 9157 9414 9443
ENTRYPOINT ["ferrymq"]
CMD ["serve", "--config", "/etc/ferrymq/ferrymq.toml"]
