/** Whether this machine can mount. Many containers deny the device or the namespace, and no installation changes that. */
import { spawnSync } from 'node:child_process'
import { onlyIf, slow } from './effort.ts'

/** The options of a test that needs a private mount. */
export const slowWithFuse =
  slow.skip === false
    ? onlyIf(spawnSync('unshare', ['-Urm', 'sh', '-c', ': <>/dev/fuse']).status === 0, 'with FUSE and user namespaces')
    : slow
