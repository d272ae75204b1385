/** Each block of commands in `docs/guides/operations/`, by page and heading. A heading with several blocks has a row for each. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../scripts/tools.ts'
import { commands, type Evidence, words } from './evidence.ts'

export const pagesFolder = join(root, 'docs/guides/operations')

/** The blocks of shell and SQL under each heading. */
export function blocksOf(page: string): Map<string, string[]> {
  const text = readFileSync(join(pagesFolder, `${page}.md`), 'utf8')
  const blocks = new Map<string, string[]>()
  let heading = ''
  for (const [, title, language = '', body = ''] of text.matchAll(/^#+ ([^\n]+)|^ *```(\w*)[^\n]*\n(.*?)^ *```$/gms)) {
    heading = title ?? heading
    if (/^(?:sh|bash|shell|console|sql)$/.test(language)) blocks.getOrInsert(heading, []).push(body)
  }
  return blocks
}

const followed = (test: string): Evidence => words('advice/recipes', test)
const inYear = (test: string): Evidence => words('year/year', test)
const shows = { reason: 'It only shows something.' }
const startsProgram = { reason: "It only starts the reader's program, or a server in the foreground." }
const needsTool = (tool: string): Evidence => ({
  reason: `It needs ${tool}; test/hosts/deploy/ runs its files without that.`,
})
const room = words('engines/background-tasks', 'the statements of the guide get the room back')
const built = words('package/packed-tarball', 'runs in a program that was compiled or bundled')
const enrolled = commands('hosts/enrolment/three-commands', "the README's program runs unchanged")
const purge = followed('purges old runs, and keeps young and unfinished ones')
const upgradeSql = followed('installs the procedures with an administrator, and keeps the state')

export const recipes: Readonly<Record<string, Readonly<Record<string, readonly Evidence[]>>>> = {
  'back-up-and-restore': {
    'Back up, restore and migrate': [followed('brings back a removed file, and the members as they were')],
    'In PostgreSQL': [followed('restores a backup in PostgreSQL, and leaves other tables alone')],
    "To an earlier point, with your provider's backup": [followed('sets the grace')],
    'In etcd': [commands('hosts/migration/etcd-backup', 'brings the system back after the loss of etcd')],
    'Replace leaked keys': [followed('ends a leaked capability, and keeps files and members')],
    Migrate: [followed('moves a system to PostgreSQL')],
  },
  configuration: {
    'Never create a system': [followed('creates a system that may not be created otherwise')],
    '`.env` files': [{ reason: 'It only shows how Node reads such a file.' }],
  },
  'console-in-production': { 'The audit': [shows] },
  'console-in-production.es': { 'La auditoría': [shows] },
  console: { 'The console': [startsProgram] },
  'console.es': { 'La consola': [startsProgram] },
  containers: {
    'Run in containers': [{ reason: 'It only copies templates into the project.' }],
    'Docker Compose': [needsTool('Docker')],
    Kubernetes: [needsTool('Kubernetes')],
    Compose: [needsTool('Docker')],
    'A StatefulSet': [needsTool('Kubernetes')],
  },
  deploy: { tsc: [built], esbuild: [built], Vite: [built] },
  encryption: {
    'Encrypt stored values': [startsProgram],
    'Encrypt an existing system': [followed('encrypts a system, and replaces its key')],
    'Replace the key': [followed('encrypts a system, and replaces its key')],
  },
  etcd: {
    'Enrol three hosts': [{ reason: 'It needs SSH to three machines.' }, enrolled],
    'An etcd that you already have': [
      commands('hosts/enrolment/init', 'with --existing revives one that has lost all hosts'),
    ],
    'Replace a host and its node of etcd': [commands('hosts/enrolment/lives-of-hosts', 'a node of etcd is replaced')],
    "When a host's address changes": [commands('hosts/addresses', 'one with an IP address notices a change and moves')],
  },
  'get-room-back': { 'Get room back after a backlog': [purge], 'On PostgreSQL': [room, room, room] },
  'go-to-production': { 'Go to production': [startsProgram] },
  logs: { 'Read logs': [shows] },
  'once-a-year': {
    "Change the database's password": [inYear('changes the password')],
    'Renew the certificates': [inYear('renews the certificates')],
    'Restore an earlier point': [inYear('restores an earlier point')],
    'Start a copy for staging': [inYear('starts a copy that does none of its work')],
    'Revoke the root': [inYear('revokes the root')],
    'Replace the keys': [inYear('replaces the keys')],
  },
  'personal-data': {
    'From the command line': [followed("deletes one customer's runs")],
    'Delete runs': [followed("deletes one customer's runs")],
  },
  postgres: {
    PostgreSQL: [startsProgram],
    'Copies of the database': [words('cli/discard', "keeps a copy from refunding production's order")],
    'Copies and the bucket': [
      commands('core/contents/database-copies', 'as a copy keeps what it stores or has copied'),
      commands('core/contents/database-copies', 'collects again after the command that status names'),
    ],
  },
  report: { 'Availability and capacity': [shows] },
  'run-in-production': {
    'Run daemons on your own machines': [startsProgram],
    'Start at boot': [commands('hosts/postgres/one-service', 'starts at boot with its settings')],
    systemd: [needsTool('systemd')],
    'Deploy without a stop': [followed('restarts a host as it was, and leaves another alone')],
    'Drain a host': [followed('drains the named host'), followed('drains the named host')],
    'Space in etcd': [purge],
  },
  sqlite: {
    'SQLite in operation': [commands('cli/backup', 'bring back the names of that moment')],
    'When the disk is full': [followed('frees one folder, and keeps the history of the others')],
  },
  'start-a-run': {
    'Start a run manually': [followed('starts a run, and then another with an edited argument')],
    'Start one again with an edited argument': [followed('starts a run, and then another with an edited argument')],
  },
  upgrading: {
    'On PostgreSQL': [upgradeSql],
  },
}
