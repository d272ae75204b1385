/** `cardumen dav`: serves files over WebDAV until it is interrupted, or manages its passwords and locks. */
import process from 'node:process'
import { usageError } from '../../admin/errors.ts'
import { CardumenError, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { visible } from '../../base/safe-text.ts'
import type { DavLock } from '../../http/dav/lock-breaking.ts'
import type { DavPassword } from '../../http/dav/passwords.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { System } from '../../system/system.ts'
import { argument, defineCommand, jsonOption, option, type OptionsOf } from '../shell/command.ts'
import { Interruption } from '../shell/interruption.ts'
import { joinAs, joinExisting, joinOrCreate } from '../shell/joined.ts'
import { httpListenOptions, listenOptionsOf, tokenIn, warnIfUnencrypted } from '../shell/listen-options.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { capabilitiesOf, firstOf, isSecret } from '../shell/target.ts'
import { note, print } from '../shell/terminal.ts'
import { readText } from '../../admin/text-file.ts'
import { duration } from '../../admin/units.ts'

const passwordBytesMax = 1_024
const passwordOptions = ['newPassword', 'removePassword', 'passwords']

type Options = OptionsOf<typeof inputs>
const inputs = [
  argument('[path]', 'the directory, or its capability as cap:…, env:NAME or - (default: /)'),
  ...httpListenOptions(),
  option('--token-env <variable>', 'the password for PATH is in this environment variable'),
  option('--accept-capabilities', 'clients may show a directory capability or its password, and see that directory'),
  option('--new-password', 'only print a lasting password for PATH, for gateways that accept capabilities'),
  option(
    '--remove-password',
    'only remove a lasting password: give its id in place of PATH, or the password on stdin',
  ).conflicts('newPassword'),
  option('--passwords', 'only list the lasting passwords, with their ids and folders').conflicts([
    'newPassword',
    'removePassword',
  ]),
  option('--locks', 'only list the locks of clients; with PATH, those on it or below it').conflicts(passwordOptions),
  option('--break-lock <lock>', 'only end a lock, given by its token, or the locks on a path and below it').conflicts([
    ...passwordOptions,
    'locks',
  ]),
  jsonOption,
]

export const davCommand = defineCommand({
  name: 'dav',
  summary: 'serve files over WebDAV',
  description:
    'Lets rclone, davfs2 and file managers use the files below a directory. It prints its URL, and a password for this run unless --token-env gives one. Clients may give any user name. With --accept-capabilities and neither PATH nor --token-env, only capabilities and their passwords are accepted.',
  inputs,
  examples: [
    ['cardumen dav /photos --port 8080', 'for clients on this machine'],
    ['cardumen dav --accept-capabilities', 'each client sees its own directory'],
    ['cardumen dav /home/ana --new-password', 'a password for such a client'],
    ['cardumen dav --passwords', 'which passwords exist'],
    ['cardumen dav --listen 0.0.0.0 --cert cert.pem --key key.pem', 'for other machines'],
    ['cardumen dav --locks', 'what clients have locked'],
    ['cardumen dav --break-lock /plan.odt', 'after its client has crashed'],
  ],
  async run(options, path?: string) {
    if (options.locks === true || options.breakLock !== undefined) return await showLocks(options, path)
    if (options.passwords === true) return await showPasswords(options, path)
    if (options.json === true) throw usageError('--json needs --locks, --break-lock or --passwords.')
    if (options.newPassword === true || options.removePassword === true) return await changePassword(options, path)
    const { acceptHost: hosts, tokenEnv, acceptCapabilities } = options
    const listening = listenOptionsOf(options)
    const { randomPassword } = await import('../../http/dav/passwords.ts')
    const { serveDav } = await import('../../http/dav/serve-dav.ts')
    const isGenerated = tokenEnv === undefined && (path !== undefined || acceptCapabilities !== true)
    const token = isGenerated ? randomPassword() : tokenEnv === undefined ? undefined : await tokenIn(tokenEnv)
    await using system = await joinAs(options)
    const root = path === undefined ? undefined : await rootAt(system, path)
    using interruption = new Interruption()
    const access = { acceptCapabilities, ...(token !== undefined && { token }) }
    await using served = await serveDav(system, { root, ...access, ...listening, hosts })
    await warnIfUnencrypted(listening)
    print(isGenerated ? `${served.url}\npassword: ${token}` : served.url)
    return await interruption.untilStopped(system)
  },
})

const lockColumns: readonly Column<DavLock>[] = [
  { title: 'PATH', cell: ({ path }) => visible(path) },
  { title: 'KIND', cell: ({ isShared }) => (isShared ? 'shared' : 'exclusive') },
  { title: 'OWNER', cell: ({ owner }) => visible(owner) || '-' },
  { title: 'ENDS IN', align: 'right', cell: ({ expiresAtMs }) => duration(Math.max(0, expiresAtMs - Date.now())) },
  { title: 'TOKEN', isWhole: true, cell: ({ token }) => token },
]

/** Shows the locks that exist, or those that it has broken. */
async function showLocks(options: Options, path: string | undefined): Promise<void> {
  const { breakLock } = options
  if (breakLock !== undefined && path !== undefined) throw usageError('--break-lock takes one token or path.')
  if (path?.startsWith('/') === false) throw usageError('With --locks, PATH must begin with "/".')
  const { breakDavLocks, listDavLocks } = await import('../../http/dav/lock-breaking.ts')
  await using system = await joinExisting(options)
  const locks = await (breakLock === undefined ? listDavLocks(system, path) : breakDavLocks(system, breakLock))
  if (options.json === true) print(JSON.stringify({ locks }))
  else if (breakLock !== undefined)
    for (const lock of locks) note(`Broke the lock ${lock.token} on ${visible(lock.path)}.`)
  else if (locks.length === 0) note('There are no WebDAV locks.')
  else print(tableOf(lockColumns, locks))
}

const passwordColumns: readonly Column<DavPassword>[] = [
  { title: 'ID', isWhole: true, cell: ({ id }) => id },
  { title: 'FOLDER', cell: ({ path }) => (path === undefined ? '-' : visible(path)) },
  { title: 'RIGHTS', cell: ({ rights }) => rights },
  {
    title: 'EXPIRES',
    cell: ({ expiresAtMs }) => (expiresAtMs === undefined ? 'never' : new Date(expiresAtMs).toISOString()),
  },
  { title: 'STATE', cell: ({ isValid }) => (isValid ? 'valid' : 'refused') },
]

async function showPasswords(options: Options, path: string | undefined): Promise<void> {
  if (path !== undefined) throw usageError('--passwords takes no PATH.')
  const { listDavPasswords } = await import('../../http/dav/passwords.ts')
  await using system = await joinExisting(options)
  const passwords = await listDavPasswords(system)
  if (options.json === true) print(JSON.stringify({ passwords }))
  else if (passwords.length === 0) note('There are no lasting WebDAV passwords.')
  else print(tableOf(passwordColumns, passwords))
}

async function changePassword(options: Options, given: string | undefined): Promise<void> {
  const isNew = options.newPassword === true
  if (isNew ? given === undefined : given !== undefined && !/^[0-9a-f]{12}$/.test(given))
    throw usageError('--new-password needs a PATH, and --remove-password takes only an id that --passwords shows.')
  const [path, id] = isNew ? [given] : [undefined, given]
  const { createDavPassword, idOfPassword, removeDavPassword } = await import('../../http/dav/passwords.ts')
  const { rootOf } = await import('../../http/dav/dav-handler.ts')
  await using system = await (path === undefined ? joinExisting(options) : joinOrCreate(options))
  if (path === undefined)
    return await removeDavPassword(system, id === undefined ? (await readText('-', passwordBytesMax)).trim() : { id })
  const password = await createDavPassword(system, await rootOf(system, { root: await rootAt(system, path) }))
  print(password)
  if (process.stderr.isTTY) note(`Its id is ${idOfPassword(password)}, as "cardumen dav --passwords" shows.`)
}

/** An error repeats only a path: other text may be a capability whose beginning is missing. */
async function rootAt(system: System, text: string): Promise<string | Capability> {
  if (isSecret(text)) return firstOf(await capabilitiesOf(system, text))
  if (!text.startsWith('/')) throw usageError('PATH must begin with "/", or give a capability.')
  const { kind } = await system.files.stat(text).catch((error: unknown) => {
    if (!isCardumenError(error, 'name-unknown')) throw error
    const hint = '"cardumen mkdir" creates it, and "cardumen ls" shows the names in a folder.'
    throw restated(error, { message: `The folder ${visible(text)} does not exist.`, hint })
  })
  if (kind !== 'folder') throw new CardumenError('not-a-directory', `${visible(text)} is not a folder.`)
  return text
}
