#!/bin/bash
# image.sh FILE [ARCHITECTURE]: saves the image `shell:1` as Docker would. It has a few programs of this machine, and ./copy.
set -e
rm -rf root && mkdir -p root/{bin,etc,data}
for program in $(type -P bash cat id od sleep) ./copy; do
  cp "$program" root/bin
  for library in $(ldd "$program" | grep -o '/[^ ]*'); do cp --parents -L "$library" root; done
done
ln -s bash root/bin/sh
echo 'app:x:70:70::/data:/bin/sh' >root/etc/passwd
echo "$1" >root/etc/origin
tar -C root --owner 70 --group 70 --mtime 2026-01-01 -cf layer.tar .
echo "{\"os\": \"linux\", \"architecture\": \"${2:-amd64}\", \"config\": {\"User\": \"app\", \"Env\": [\"FROM=image\"]},
  \"rootfs\": {\"diff_ids\": [\"sha256:$(sha256sum <layer.tar | cut -c-64)\"]}}" >config.json
echo '[{"Config": "config.json", "RepoTags": ["shell:1"], "Layers": ["layer.tar"]}]' >manifest.json
tar -cf "$1" manifest.json config.json layer.tar
