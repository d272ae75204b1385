/** `cardumen etcd-config`, `init` and `join`: from one machine to several. `src/core/node/hosts/` does the work. */
import process from 'node:process'
import { usageError } from '../../admin/errors.ts'
import { isPostgresAddress } from '../../engines/engine-address.ts'
import { enrolmentFolderOf, isEnrolled } from '../../core/node/local/state-folder.ts'
import { argument, defineCommand, jsonOption, option } from '../shell/command.ts'
import { atBootOption, engineCaOption, globalOption, hostOptions, passwordOption, startHost } from './host-options.ts'
import { note, print } from '../shell/terminal.ts'
import { readText } from '../../admin/text-file.ts'

const tokenBytesMax = 64 * 1_024
/** After this long, the command says what it is waiting for. */
const noticeAfterMs = 3_000

export const etcdConfigCommand = defineCommand({
  name: 'etcd-config',
  summary: 'write certificates and a configuration for etcd',
  description:
    'Writes a folder for each node of an etcd cluster, with its TLS certificate and its configuration.\nUse one node or three. "init" in the same project then trusts these certificates.',
  inputs: [
    argument('<nodes...>', 'each HOST, HOST:CLIENTPORT or HOST:CLIENTPORT:PEERPORT (default ports: 2379 and the next)'),
    option('--out <folder>', 'where to write; the authority of an earlier run there is kept').default('etcd'),
    option('--existing', 'new nodes join the running cluster'),
    globalOption,
    jsonOption,
  ],
  examples: [
    ['cardumen etcd-config a b c', 'a cluster on the machines a, b and c'],
    ['cardumen etcd-config a b d --existing', 'd replaces c'],
  ],
  async run(options, nodes: string[]) {
    const { writeEtcdConfig } = await import('../../core/node/hosts/etcd-config.ts')
    const config = writeEtcdConfig({ ...options, nodes, stateFolder: enrolmentFolderOf(options) })
    if (options.json === true) return print(JSON.stringify(config))
    for (const { folder, peerUrl } of config.nodes) print(`${folder}  ${peerUrl}`)
    if (nodes.length % 2 === 0) note(`${nodes.length} nodes survive no more failures than ${nodes.length - 1}.`)
    const isNew = options.existing !== true
    if (!isNew) note('Announce a new node first: etcdctl member add NAME --peer-urls URL')
    note('Copy each folder to its machine, and run in it: etcd --config-file etcd.yaml')
    note(`Then, here: cardumen ${isNew ? 'init --engine' : 'host engine'} ${config.address}/SYSTEM`)
  },
})

export const initCommand = defineCommand({
  name: 'init',
  summary: 'create a system for several machines in etcd',
  description:
    'Creates a system and its certificate authority in etcd, makes this machine its first host, and starts members.\nTurns on authentication in an etcd that has no other clients. It is safe to repeat.',
  inputs: [
    option('--engine <address>', 'endpoints of etcd, and a prefix for the keys of this system').makeOptionMandatory(),
    engineCaOption,
    passwordOption,
    option('--existing', 'become a host of the system that is there, when all of its hosts are lost'),
    ...hostOptions,
    atBootOption,
    globalOption,
    jsonOption,
  ],
  examples: [
    ['cardumen init --engine etcd://a:2379,b:2379,c:2379/shop', 'after "cardumen etcd-config a b c"'],
    ['cardumen init --engine etcd://db/shop --engine-ca ca.pem --password-file pw', 'in an etcd that you already have'],
  ],
  async run(options) {
    const { initSystem } = await import('../../core/node/hosts/init.ts')
    const folder = enrolmentFolderOf(options)
    const isRepeated = isEnrolled(folder)
    await waitingFor('etcd', initSystem({ ...options, folder }))
    await startHost(folder, options, isRepeated)
    if (options.json !== true) note('To add a host: cardumen token create')
  },
})

export const joinCommand = defineCommand({
  name: 'join',
  summary: 'make this machine a host of a system',
  description:
    'Starts members, and remembers the system for later commands. It is safe to repeat.\nWith a URL of PostgreSQL, the first machine creates the system; programs outside "cardumen shell" still need CARDUMEN_ENGINE.\nFor etcd, give a token of "cardumen token create"; join() in this project then joins that system too.',
  inputs: [
    argument('<url-or-token...>', 'its text; or env:NAME, or - for stdin, which other users cannot see with "ps"'),
    ...hostOptions,
    atBootOption,
    globalOption,
    jsonOption,
  ],
  examples: [
    ['cardumen join postgres://app:secret@db/shop --name a', 'on each machine, with a name of its own'],
    ['cardumen join env:DATABASE_URL --at-boot', 'and start again after every reboot'],
    ['cardumen join - < token.txt', 'read the token from a file'],
    ['cardumen join env:TOKEN --name b --site lima --ports 7400-7499', 'behind a firewall'],
  ],
  async run(options, words: readonly string[]) {
    // A token that was wrapped on its way arrives as several words.
    const text = (await tokenTextOf(words.join(''))).trim()
    if (isPostgresAddress(text)) {
      if (words.length > 1) throw usageError('Give only the URL. The name of this host goes after --name.')
      return await (await import('./postgres-joining.ts')).joinPostgres(text, options)
    }
    const token = (await import('../../core/node/hosts/token.ts')).parseToken(text)
    const { enrol } = await import('../../core/node/hosts/enrolment.ts')
    const folder = enrolmentFolderOf(options)
    const isRepeated = isEnrolled(folder)
    await waitingFor(`one of ${token.agents.join(', ')}`, enrol(folder, token, options))
    await startHost(folder, options, isRepeated)
  },
})

async function tokenTextOf(given: string): Promise<string> {
  if (given === '-' && process.stdin.isTTY) note('Paste the URL or the token, then press Enter and Ctrl-D.')
  if (given === '-') return await readText('-', tokenBytesMax)
  if (!given.startsWith('env:')) return given
  const name = given.slice('env:'.length)
  const text = process.env[name]
  if (text === undefined) throw usageError('The variable that is named after "env:" is not set.')
  // The variable holds a secret, which the daemons that this command starts must not inherit.
  Reflect.deleteProperty(process.env, name)
  return text
}

async function waitingFor(what: string, work: Promise<unknown>): Promise<void> {
  using _timer = setTimeout(() => note(`Waiting for ${what}…`), noticeAfterMs)
  await work
}
