/** Scripts that clean up /tmp, where the files have only a link. Each test has a /tmp of its own, in a mount namespace. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { realpathSync } from 'node:fs'
import process from 'node:process'
import { describe, it } from 'node:test'
import { root } from '../../scripts/tools.ts'
import { furtherVariant } from '../support/effort.ts'
import { slowWithFuse } from '../support/fuse.ts'

/** The checkout may lie in /tmp, so it moves to /mnt first. Nothing runs unless /tmp is new and empty. */
const isolation = String.raw`exec 3< "$1" 4< "$2" 5< "$3"
mount -t tmpfs -o mode=755 tmpfs /mnt
cd /mnt && mkdir checkout bin shared home && touch bin/node
mount -c --rbind /proc/self/fd/3 checkout
[ -L checkout/node_modules ] && mkdir node_modules && mount -c --rbind /proc/self/fd/5 node_modules
mount -c --bind /proc/self/fd/4 bin/node
exec 3<&- 4<&- 5<&-
mount -t tmpfs tmpfs /dev/shm
mount -t tmpfs tmpfs /tmp
[ -z "$(ls -A /tmp)" ] || exit 1
printf '#!/bin/sh\nexec node /mnt/checkout/src/cli/main.ts "$@"\n' > bin/cardumen && chmod +x bin/cardumen
cd home
OLD=/tmp/cardumen-files-0
CLEAN='grep " /tmp/.* fuse" /proc/self/mountinfo; rm -rf /tmp/$UNSET 2>/dev/null; true'
eval "$0"`

function isolated(script: string): string {
  const namespaces = ['-Urm', '--pid', '--kill-child', '--mount-proc']
  const given = [root, process.execPath, realpathSync(`${root}/node_modules`)]
  const env = { HOME: '/mnt/home', PATH: '/mnt/bin:/usr/bin:/bin', SHELL: '/bin/sh' }
  const { status, stdout, stderr } = spawnSync('unshare', [...namespaces, 'sh', '-ec', isolation, script, ...given], {
    env,
    encoding: 'utf8',
    timeout: 120_000,
    killSignal: 'SIGKILL',
  })
  assert.equal(status, 0, stdout + stderr)
  return stdout
}

describe('a clean-up of /tmp', slowWithFuse, () => {
  it('from a shell deletes no shared file, and stored paths work before and after it', () => {
    const script = `cardumen shell -c "echo kept > file; ln -s $OLD/file old; ln -s \\$PWD/file stored
        cat old; $CLEAN; until [ -L $OLD ]; do sleep 0.1; done; cat old; pwd"
      cardumen shell --mount-point /mnt/shared -c 'cat old stored'`
    assert.equal(isolated(script), 'kept\nkept\n/mnt/cardumen-files\nkept\nkept\n')
  })

  it('from a program deletes no shared home, with or without a chosen mount point', furtherVariant, () => {
    const script = `cardumen up --members 1 >&2
      cardumen doctor | grep -c 'mount point' || true
      cardumen shell -c "echo kept > file; ln -s $OLD/file stored"
      cardumen exec --in / sh -c "cat stored; $CLEAN"
      cardumen up --mount-point /mnt/shared --multi-user /mnt/shared/home >&2
      cardumen exec sh -c "cat /mnt/shared/stored; $CLEAN"
      cardumen exec sh -c "cat /mnt/shared/stored; readlink $OLD"
      cardumen up --mount-point default --multi-user default >&2
      cardumen exec --in / sh -c 'pwd -P; cat stored'`
    assert.equal(isolated(script), '0\nkept\nkept\nkept\n/mnt/shared\n/mnt/cardumen-files\nkept\n')
  })

  it('from a program deletes nothing if its caller works in a mount of its own', furtherVariant, () => {
    const script = `cardumen up --members 1 >&2
      cardumen shell -c "echo kept > file; ln -s $OLD/file stored"
      cardumen mount /mnt/shared & until [ -e /mnt/shared/file ]; do kill -0 $!; sleep 0.1; done
      cd /mnt/shared
      cardumen exec sh -c 'cat stored; rm -rf /tmp/$UNSET 2>/dev/null; cat stored'`
    assert.equal(isolated(script), 'kept\nkept\n')
  })
})

describe('the default mount point', slowWithFuse, () => {
  it('needs no right to create it, and hides nothing beside it', () => {
    const script = `mount -t tmpfs tmpfs /mnt/home; cd /mnt/home; echo beside > /mnt/shared/file
      mount -o remount,bind,ro /mnt
      cardumen shell -c 'pwd; cat /mnt/shared/file'
      test ! -e /mnt/cardumen-files`
    assert.equal(isolated(script), '/mnt/cardumen-files\nbeside\n')
  })
})
