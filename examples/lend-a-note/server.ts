/**
 * Serves one note, which is stored in a file: `node examples/lend-a-note/server.ts <file>`.
 *
 * Its identity is stored, so its capabilities keep working after a restart, and revoked ones stay revoked.
 * It stores the note too: capabilities outlive the process, but an object does so only if its server saves it.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { isCardumenError, join } from 'cardumen'
import { Note } from './contract.ts'

const [file = 'note.txt'] = process.argv.slice(2)
await using system = await join({ name: 'note-server' })
const notes = await system.serve(
  Note,
  { read: () => readFileSync(file, 'utf8'), write: (text) => writeFileSync(file, text) },
  { identity: 'notes' },
)
try {
  await system.directory.enter('/note', notes.capabilityFor(1))
} catch (error) {
  if (!isCardumenError(error, 'name-exists')) throw error // An earlier run registered the name, which still leads here.
}
console.log(`serves the note in process ${process.pid}`)
await system.ended
