#!/usr/bin/env bash
# Writes the archives of a release into its folder here, as root on Linux. README.md has the steps.
#
#   write.sh VERSION TARBALL        sqlite.tar.gz
#   write.sh VERSION TARBALL URL    postgres.sql.gz and backup.db.gz, with the empty database at that URL
#
# The formats store paths, the host's name and its boot id, so the writer runs in namespaces with made-up ones.
# These end with it, and so do its daemons and mounts.
set -euo pipefail
if [[ $# -lt 2 || $# -gt 3 ]]; then
  echo 'usage: write.sh VERSION TARBALL [URL]' >&2
  exit 2
fi
version=$1 tarball=$(realpath "$2") url=${3:-}
here=$(dirname "$(realpath "$0")")
target=$here/$version

project=$(mktemp -d)
trap 'rm -rf "$project"' EXIT
cd "$project"
mkdir bin test tmp
cp -r "$here" "$here/../support" test/
ln -s "$(node -p process.execPath)" bin/node
echo 00000000-0000-4000-8000-000000000000 >boot_id
echo '{ "name": "shop", "private": true, "type": "module" }' >package.json
npm install --ignore-scripts --no-audit --no-fund "$tarball" zod

# Runs a line of the shell in the project, which it sees as /srv/released.
inside() {
  env -i PATH=/srv/released/bin:/srv/released/node_modules/.bin:/usr/sbin:/usr/bin HOME=/srv/released \
    TMPDIR=/srv/released/tmp CARDUMEN_HOME=/srv/released/home ${url:+"CARDUMEN_ENGINE=$url"} \
    unshare --mount --uts --pid --fork --kill-child --mount-proc sh -ec '
      mount -t tmpfs none /srv
      mount -t tmpfs none /dev/shm
      mkdir /srv/released
      mount --bind . /srv/released
      mount --bind boot_id /proc/sys/kernel/random/boot_id
      hostname shop
      cd /srv/released
      unset OLDPWD
      '"$1"
}

# The writer must end by its own SIGKILL.
inside "node test/stored-states/$version/write.ts || [ \$? = 137 ]"
if [[ -z $url ]]; then
  tar -cf - -C home . | gzip -9 >"$target/sqlite.tar.gz"
else
  touch roles.sql
  if [[ -f $target/after-kill.sql ]]; then
    psql --quiet --set=ON_ERROR_STOP=1 --file="$target/after-kill.sql" "$url"
    # A dump has the rights of roles, but not the roles.
    sed -n '/^create role /p' "$target/after-kill.sql" >roles.sql
  fi
  # Older versions of psql do not know the lines \restrict and \unrestrict.
  pg_dump "$url" | grep -v '^\\\(un\)\?restrict ' | cat roles.sql - | gzip -9 >"$target/postgres.sql.gz"
  inside 'cardumen backup backup.db'
  gzip -9 <backup.db >"$target/backup.db.gz"
fi
