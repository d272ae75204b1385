/**
 * The other ranks of an MPI gang. Each is a `/bin/sh`, whose input is what `mpiexec` wants to run on its host. So those
 * processes belong to the rank: they have its folder, limits and time slices, and end with it.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { attempt } from '../../../../base/thrown.ts'
import { shellWord } from '../../../../os/command-word.ts'
import { type ScratchFolder, scratchFolder } from '../../working-folders/scratch-folder.ts'
import type { Launches, LaunchExit } from '../../../detached/interface.ts'

const askAgainMs = 250

/** @param ask - reports exits to rank 0. Resolves to undefined if that has not answered. */
export async function* shellInput(
  ask: (exits: readonly LaunchExit[]) => Promise<Launches | undefined>,
  ended: AbortSignal,
): AsyncGenerator<string> {
  let folder: ScratchFolder | undefined
  const exitFileOf = (id: string): string => join((folder ??= scratchFolder()).path, id)
  let started: readonly string[] = []
  try {
    while (!ended.aborted) {
      const exits = started.flatMap((id) => {
        const code = attempt(() => readFileSync(exitFileOf(id), 'utf8'))
        return code ? { id, code: Number(code) } : []
      })
      const answer = await ask(exits)
      if (answer?.isOver === true) return
      for (const { id, script } of answer?.open ?? [])
        if (!started.includes(id))
          yield `{ (eval ${shellWord(script)}); echo $? >${shellWord(exitFileOf(id))}; } </dev/null &\n`
      started = answer?.open.map(({ id }) => id) ?? started
      await delay(askAgainMs)
    }
  } finally {
    folder?.remove()
  }
}
