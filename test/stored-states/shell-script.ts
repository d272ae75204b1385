/** Runs the scripts that build and change trees of files, on a disk or in a mount. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

/** `bytes SIZE` prints bytes that compress well, though no two of their blocks are equal. `poke FILE OFFSET TEXT` writes in place. */
const tools = String.raw`
umask 022; mkdir -p "$0"; cd "$0"
bytes() { seq -f "$1 %01000g" 10000 | head -c "$1"; }
poke() { printf %s "$3" | dd of="$1" bs=1 seek="$2" conv=notrunc status=none; }
`

/** Creates the folder if it is missing. Rejects if a command of the script fails. */
export async function runIn(folder: string, script: string): Promise<void> {
  await promisify(execFile)('sh', ['-ec', tools + script, folder], { timeout: 120_000 })
}
