/**
 * A temporary folder that is removed even if this process is killed: a shell waits for the end of a pipe, and then removes it.
 *
 * It is not in the state folder, where `git` and Node would find the host's project above it.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, realpathSync } from 'node:fs'
import type { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { treeVariable } from '../../../os/process-tree.ts'

export interface ScratchFolder {
  readonly path: string
  remove(): void
}

/** Never mount anything below it in this process's namespace. */
export function scratchFolder(): ScratchFolder {
  const path = realpathSync(mkdtempSync(join(tmpdir(), 'cardumen-work-')))
  const remover = spawn('/bin/sh', ['-c', 'read -r line; chmod -R u+rwX "$0"; rm -rf "$0"', path], {
    stdio: ['pipe', 'ignore', 'ignore'],
    env: { PATH: process.env['PATH'], [treeVariable]: '' },
    cwd: '/',
    detached: true,
  })
  remover.on('error', () => undefined).unref()
  const pipe = (remover.stdin as Socket).unref()
  return { path, remove: () => void pipe.destroy() }
}
