/** Every command, and every option that sounds as if it destroys, has been considered for mounted homes. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Option } from 'commander'
import { commands } from '../command-line.ts'
import type { CommandDefinition } from './command.ts'
import { destroyingCommands, reachesOf } from './destroying.ts'

/** The other commands, by the reason why a root does not change what they reach. */
const unaffected = {
  'only read, or only add': `status doctor new demo backup completion logs metrics report trace threads etcd-config init
    token_create token_ls join host_ls host_ready ls tree mkdir cap_show cap_restrict info touch audit ps wait service_ls
    service_logs work_start work_rerun work_send work_locks work_leaders work_releases work_check work_journals work_views
    cat stat du export verify usage gateway_grant gateway_ls gateway_connect`,
  'name a host, a program, a row or a grant, which is the same under every root': `up down token_revoke host_expel
    host_leave host_serve host_engine host_address drain lend retry kill move freeze work_move work_staged work_damaged
    gateway_revoke`,
  'change a setting that the same command changes back': 'params work_pause work_resume database',
  'leave what happens to a program or a client': 'run exec call console http mount shell gateway_serve forward',
  'write only local files': 'get simulate check explore lab tables schedule learn grade',
}

/** Options that sound as if they destroy, but do not by themselves. */
const harmlessOptions: Readonly<Record<string, string>> = {
  console: 'allowChanges',
  audit: 'what',
  undelete: 'skipDiscarded withDiscarded',
  dav: 'removePassword',
  exec: 'literal',
  'work runs': 'retry include descendants force olderThan keepChildren waiveUndos',
  'work rerun': 'include',
  'work queues': 'retry include olderThan dryRun',
  'work topics': 'message',
  'work tuples': 'tuple',
  'work move': 'forget',
  'work staged': 'remove all',
  'work damaged': 'remove',
}

const destroys =
  /\b(remov|delet|purg|discard|cancel|replac|overwrit|revok|destroy|forget|break|waive|drop|wipe|eras|prun)/i

function leavesOf(all: readonly CommandDefinition[], prefix = ''): (readonly [string, CommandDefinition])[] {
  return all.flatMap((each) =>
    'parts' in each ? leavesOf(each.parts, `${prefix}${each.name} `) : [[prefix + each.name, each] as const],
  )
}

describe('the table of commands that destroy', () => {
  const leaves = leavesOf(commands)
  const local = namesIn(unaffected['write only local files'])

  function namesIn(text: string): string[] {
    return text.split(/\s+/).map((name) => name.replace('_', ' '))
  }

  it('has every command, unless there is a reason', () => {
    const listed = [...Object.keys(destroyingCommands), ...Object.values(unaffected).flatMap(namesIn)]
    assert.deepEqual(listed.sort(), leaves.map(([name]) => name).sort())
  })

  it('has every option that destroys', () => {
    const missing = leaves.flatMap(([name, { inputs = [] }]) => {
      const entries = destroyingCommands[name] ?? []
      if (local.includes(name) || entries.some(({ flags }) => flags === undefined)) return []
      const known = [...entries.flatMap(({ flags = [] }) => flags), ...(harmlessOptions[name]?.split(' ') ?? [])]
      return inputs
        .filter((input) => input instanceof Option)
        .filter((option) => destroys.test(`${option.long} ${option.description}`))
        .flatMap((option) => (known.includes(option.attributeName()) ? [] : `${name} ${option.long}`))
    })
    assert.deepEqual(missing, [])
  })

  it('names only operands and options that exist', () => {
    for (const [name, { inputs = [] }] of leaves) {
      const names = inputs.map((input) => (input instanceof Option ? input.attributeName() : input.name()))
      const given = Object.fromEntries(
        names.flatMap((each) => (['dryRun', 'key'].includes(each) ? [] : [[each, '/a']])),
      )
      for (const { flags = [], reaches } of destroyingCommands[name] ?? []) {
        for (const flag of flags) assert.ok(names.includes(flag), `${name} ${flag}`)
        assert.notDeepEqual(reaches(given), [], name)
      }
      assert.deepEqual(reachesOf(name, { ...given, dryRun: true }), [])
    }
  })
})
