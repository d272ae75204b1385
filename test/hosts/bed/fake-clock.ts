/** Shifts one clock of single processes while they run. The machine's clock is never set. */
import { rename, writeFile } from 'node:fs/promises'
import { disk, type Host } from '../../../examples/index-files/hosts/host.ts'

/** The environment of a process whose clock follows `shiftClock`. */
export async function fakeClock(host: Host, which: 'date' | 'monotonic'): Promise<Record<string, string>> {
  await shiftClock(host, 0)
  const file = `${disk}/clock`
  if (which === 'monotonic')
    return { NODE_OPTIONS: `--import=${import.meta.resolve('./shifted-monotonic.ts')}`, MONOTONIC_SHIFT_FILE: file }
  return faketimeVariables(await host.namespaces.shell('faketime -m -f +0 printenv LD_PRELOAD'), file)
}

/** The environment of a process whose date is shifted by what `file` says. */
export function faketimeVariables(library: string, file: string): Record<string, string> {
  return {
    LD_PRELOAD: library.trim(),
    FAKETIME_TIMESTAMP_FILE: file,
    FAKETIME_NO_CACHE: '1',
    FAKETIME_DONT_FAKE_MONOTONIC: '1',
    // With this workaround for old C libraries, timed waits return at once.
    FAKETIME_FORCE_MONOTONIC_FIX: '0',
    NO_FAKE_STAT: '1',
  }
}

export async function shiftClock(host: Host, seconds: number): Promise<void> {
  const file = `${host.diskFromOutside}/clock`
  await writeFile(`${file}.new`, `${seconds < 0 ? '' : '+'}${seconds}\n`)
  await rename(`${file}.new`, file)
}
