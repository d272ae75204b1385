/** Where spools lie, and which of them a mount takes over. */
import assert from 'node:assert/strict'
import { chownSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import process from 'node:process'
import { describe, it, type TestContext } from 'node:test'
import { onlyIf } from '../../../../test/support/effort.ts'
import { temporaryFolder } from '../../../../test/support/temporary-folder.ts'
import { shortHashOf } from '../../mount/client.ts'
import { LocalSpoolFolder } from './spool-folder.ts'

const name = `spool-1-${process.getuid?.()}`

/** Leaves a journal as an ended mount does, and returns its path. */
function leaveJournal(place: string, writer: string): string {
  const folder = `${place}/${shortHashOf('root')}.1.1.${writer}`
  mkdirSync(folder, { recursive: true })
  writeFileSync(`${folder}/${writer}.1`, writer)
  return `${folder}/${writer}.1`
}

function temporaryPlace(t: TestContext, stateFolder: string): string {
  const place = `${tmpdir()}/cardumen-${name}-${shortHashOf(stateFolder)}`
  t.after(() => rmSync(place, { recursive: true, force: true }))
  return place
}

function takenOverBy(spool: LocalSpoolFolder): number {
  const journals = spool.takeOver()
  for (const journal of journals) void journal.close()
  return journals.length
}

describe('a spool', onlyIf(process.platform === 'linux', 'on Linux'), () => {
  it('lies in a state folder that did not exist, and which git ignores', () => {
    using home = temporaryFolder()
    const stateFolder = `${home.path}/.cardumen/postgres-1`
    assert.ok(new LocalSpoolFolder(stateFolder, 'root').path.startsWith(`${stateFolder}/${name}/`))
    assert.ok(existsSync(`${stateFolder}/.gitignore`))
  })

  it('lies in the temporary folder if no state folder can be created', (t) => {
    using home = temporaryFolder()
    writeFileSync(`${home.path}/file`, '')
    const stateFolder = `${home.path}/file/state`
    assert.ok(new LocalSpoolFolder(stateFolder, 'root').path.startsWith(temporaryPlace(t, stateFolder)))
  })

  for (const disk of [tmpdir(), '/dev/shm'].filter((each) => existsSync(each)))
    it(`in ${disk} takes over journals from the state folder and from the temporary one`, (t) => {
      const stateFolder = mkdtempSync(`${disk}/cardumen-state-`)
      t.after(() => rmSync(stateFolder, { recursive: true }))
      const left = [leaveJournal(`${stateFolder}/${name}`, 'a'), leaveJournal(temporaryPlace(t, stateFolder), 'b')]
      const spool = new LocalSpoolFolder(stateFolder, 'root')
      assert.equal(takenOverBy(spool), 2)
      assert.equal(readFileSync(`${spool.path}/b.1`, 'utf8'), 'b')
      assert.ok(!left.some((each) => existsSync(each)))
    })

  it("takes nothing from another user's folder", onlyIf(process.getuid?.() === 0, 'as root'), (t) => {
    using state = temporaryFolder()
    const place = temporaryPlace(t, state.path)
    leaveJournal(place, 'a')
    chownSync(place, 62_202, 62_202)
    assert.equal(takenOverBy(new LocalSpoolFolder(state.path, 'root')), 0)
  })
})
