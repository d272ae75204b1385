/** `protocol()`: what its options do, which definitions it refuses, and that only its users load the lab. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import process from 'node:process'
import { describe, it } from 'node:test'
import { root } from '../../scripts/tools.ts'
import { isCardumenError } from '../../src/base/cardumen-error.ts'
import { protocol, raft, ricartAgrawala as machine } from '../../src/lab.ts'
import { parseVariantName, variantOf } from '../../src/lab/protocol/variant.ts'
import { checkLamportTimes } from '../../src/simulator/traces/fixtures/lamport-times.ts'
import { slow } from '../support/effort.ts'
import { fc } from '../support/seeded-properties.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

describe('a protocol', () => {
  it('checks the given claims beside those of its machine', () => {
    const nobodyInside = protocol({
      machine,
      members: 2,
      claims: [
        { name: 'empty', always: ({ states }) => (states.get('m2')?.phase === 'inside' ? 'm2 is in' : undefined) },
      ],
    })
    assert.equal(nobodyInside.explore().counterexample?.violation, 'empty: m2 is in')
    const planted = protocol({
      machine,
      members: 2,
      bug: 'no-tie-break',
      claims: [{ name: 'idle', always: () => undefined }],
    })
    assert.match(planted.explore().counterexample?.violation ?? '', /^exclusion: /)
  })

  it('replaces an assumption of its machine, and shrinks the run that then fails', async () => {
    using folder = temporaryFolder()
    const lossy = protocol({ machine, members: 2, links: 'lossy', faults: ['loss'] })
    assert.equal(lossy.explore({ lossesMax: 0 }).verdict, 'holds')
    await assert.rejects(lossy.simulate({ traceFile: join(folder.path, 'run.jsonl') }), {
      code: 'simulation-failed',
      message: /breaks "progress".*with 2 members, 1 fault.*CARDUMEN_REPLAY=/s,
    })
  })

  it('names what is wrong with its definition or with an argument', async () => {
    const cases: readonly (readonly [unknown, RegExp])[] = [
      [undefined, /^machine is undefined/],
      [{ machine: { name: 'a', initial: () => ({}) } }, /^machine.step is undefined; it must be a function/],
      [{ machine: { ...machine, name: '../a' } }, /^machine.name is "..\/a"/],
      [{ machine, link: 'fifo' }, /^options has no field "link"; use .*links/],
      [{ machine, faults: ['host-off'] }, /^options.faults\[0\] is "host-off"; it must be one of loss/],
      [{ machine, claims: [{ name: 'a', allways: () => 'b' }] }, /^claims\[0\] has no field "allways"/],
      [{ machine, claims: [{ name: 'a' }] }, /^claims\[0\] checks nothing/],
      [{ machine, members: 1.5 }, /members, not 1.5/],
      [{ machine, bug: 'none' }, /has no planted bug "none"/],
      [{ machine, settings: { colour: 1 } }, /has no setting "colour"/],
    ]
    for (const [options, message] of cases)
      assert.throws(() => protocol(options as never), { code: 'option-invalid', message })
    const ways = protocol({ machine })
    assert.throws(() => ways.explore({ lossesMax: -1 }), /bounds.lossesMax is -1/)
    assert.throws(() => ways.explore({ members: 99 }), /members, not 99/)
    assert.throws(() => ways.draw(undefined as never), /counterexample of a violated exploration/)
    await assert.rejects(ways.simulate({ runs: 3 } as never), /no option "runs"/)
  })

  it('accepts any value in any field, or refuses it as invalid', async () => {
    const fields = fc.constantFrom(...Object.keys(variantOf(machine).algorithm), 'settings')
    const property = fc.property(fields, fc.anything(), (field, value) => {
      try {
        protocol({ machine: { ...machine, [field]: value } })
      } catch (error) {
        if (!isCardumenError(error, 'option-invalid')) throw error
      }
    })
    await fc.assert(property)
  })
})

it("one's own machine under the claims of an algorithm is told what does not fit", async () => {
  const own = protocol({ machine: raft, ...({ initial: () => ({ term: 0 }), start() {}, step() {} } as object) })
  const misfit = /of the claim "[a-z-]+" of "raft" does not fit your machine/
  assert.throws(() => own.explore(), { code: 'option-invalid', message: misfit })
  await assert.rejects(own.simulate({ seeds: 1 }), (error) => isCardumenError(error) && misfit.test(error.message))
})

describe('a counterexample', () => {
  const entered = {
    name: 'entered',
    observe: (_: unknown, seen: { kind: string }) => (seen.kind === 'outcome' ? 'in' : undefined),
  }

  it('has Lamport times that grow along every message and within every member', slow, () => {
    const { counterexample } = protocol({ machine, members: 4, claims: [entered] }).explore({ crashesMax: 0 })
    assert.ok(checkLamportTimes(counterexample?.events ?? []) >= 6)
  })

  it('draws a message as lost only if the network has lost it', () => {
    const drawn = (isBroken: (got: readonly string[], hasEnded: boolean) => boolean, lossesMax: number): string => {
      const judge =
        (hasEnded: boolean) =>
        ({ states }: { states: ReadonlyMap<string, { got: string[] }> }) =>
          isBroken(states.get('m2')?.got ?? [], hasEnded) ? 'broken' : undefined
      const lab = protocol<{ got: string[] }, string, never, 'go', never>({
        members: 2,
        machine: {
          name: 'two',
          client: ({ self }) => (self === 'm1' ? [{ call: 'go' }] : []),
          initial: () => ({ got: [] }),
          step(state, input, _context, effects) {
            if (input.kind === 'message') state.got.push(input.message)
            if (input.kind === 'call') for (const message of ['FIRST', 'SECOND']) effects.send('m2', message)
          },
          links: 'lossy',
          claims: [{ name: 'whole', always: judge(false), atEnd: judge(true) }],
        },
      })
      return lab.draw(lab.explore({ lossesMax, crashesMax: 0 }).counterexample ?? assert.fail())
    }
    assert.match(
      drawn((got) => got[0] === 'SECOND', 0),
      /FIRST 1 ─+…/,
    )
    assert.match(
      drawn((got, hasEnded) => hasEnded && !got.includes('FIRST'), 1),
      /FIRST 1 ─+x/,
    )
  })
})

it('the name of a variant gives its settings and its bug back', async () => {
  const values = fc.oneof(fc.integer(), fc.boolean(), fc.stringMatching(/^[^,]*$/))
  const property = fc.property(values, fc.constantFrom(undefined, 'no-tie-break'), (value, bug) => {
    const algorithm = { ...machine, settings: { mode: ['usual', value] } }
    const variant = variantOf(algorithm, { settings: { mode: value }, bug })
    assert.deepEqual(variantOf(algorithm, parseVariantName(variant.name)), variant)
  })
  await fc.assert(property)
})

it('no other entry point loads the lab, nor does the start of a command', slow, () => {
  const program = `
    const load = (url, context, next) => (console.log(url), next(url, context))
    process.getBuiltinModule('node:module').registerHooks({ load })
    for (const name of ['cardumen', 'threads', 'simulate', 'cli/command-line']) await import('./src/' + name + '.ts')`
  const loaded = execFileSync(process.execPath, ['--input-type=module', '-e', program], { cwd: root, encoding: 'utf8' })
  assert.match(loaded, /src\/cli\/lab\/lab-command\.ts/)
  assert.deepEqual(loaded.match(/\/src\/lab\b.*/g), null)
})
