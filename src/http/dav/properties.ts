/** PROPFIND and PROPPATCH. A listing is sent while it is read, so a folder of any size takes bounded memory. */
import { checksumWaitMsMax, type FileChecksums, hasDigest } from './checksum-table.ts'
import { checkConditions, checkUnlocked, etagOf } from './conditions.ts'
import { choiceOf, type Exchange, FailedCondition, sendPieces, sendXml, xmlType } from './dav-exchange.ts'
import { mediaTypeOf } from './get.ts'
import type { Locks } from './dav-lock-table.ts'
import { activeLock, supportedLocks } from './lock-methods.ts'
import type { Property } from './property-table.ts'
import { timeOfHttpDate, timeOfSeconds } from './times.ts'
import { checkMayModify, type Existing, existing, membersOf, type Resource, writableParentOf } from './dav-tree.ts'
import { dav, documentStart, emptyElement, malformed, type Name, readXml, statusElement, textIn } from './dav-xml.ts'

const resourcesPerPiece = 64

type Wanted = 'all' | 'names' | readonly Name[]
/** Returns the content of the property, or undefined if the resource has none. */
type Computed = (resource: Existing, exchange: Exchange, locks: Locks) => string | undefined

/** The properties of the namespace `DAV:` that are not stored. */
const computed = new Map<string, Computed>([
  ['resourcetype', ({ stat }) => (stat.kind === 'folder' ? dav('collection') : '')],
  ['getcontentlength', ({ stat }) => (stat.kind === 'file' ? String(stat.sizeBytes) : undefined)],
  ['getcontenttype', (resource) => (resource.stat.kind === 'file' ? mediaTypeOf(resource) : undefined)],
  ['getetag', ({ stat }) => etagOf(stat)],
  ['getlastmodified', ({ stat }) => new Date(stat.modifiedMs).toUTCString()],
  ['supportedlock', () => supportedLocks],
  [
    'lockdiscovery',
    (resource, exchange, locks) =>
      locks
        .on(resource)
        .map((lock) => activeLock(exchange, lock))
        .join(''),
  ],
])

/** These three are shown only to a client that names them. */
const secondsName: Name = { namespace: 'DAV:', name: 'lastmodified' }
const windowsTimeName: Name = { namespace: 'urn:schemas-microsoft-com:', name: 'Win32LastModifiedTime' }
const checksumsName: Name = { namespace: 'http://owncloud.org/ns', name: 'checksums' }
/** A client sets the time of a file through any of these. */
const timeKeys = new Set([{ namespace: 'DAV:', name: 'getlastmodified' }, secondsName, windowsTimeName].map(keyOf))

export async function onPropfind(exchange: Exchange, resource: Resource): Promise<void> {
  const top = existing(resource)
  const depth = choiceOf(exchange, 'depth', ['infinity', '0', '1'])
  const hasMembers = top.stat.kind === 'folder' && depth !== '0'
  if (hasMembers && depth === 'infinity') throw new FailedCondition(403, dav('propfind-finite-depth'))
  const locks = await checkConditions(exchange, resource)
  const wanted = await wantedBy(exchange)
  const needsStored = typeof wanted === 'string' || wanted.some(isStored)
  const needsChecksums = typeof wanted !== 'string' && wanted.some(isChecksums)
  const untilMs = exchange.clock.now() + checksumWaitMsMax

  async function described(resources: readonly Existing[]): Promise<string> {
    const stats = resources.map(({ stat }) => stat)
    const stored = needsStored ? await exchange.properties.read(stats) : []
    const checksums = needsChecksums ? await exchange.checksums.read(stats, untilMs) : []
    const propertiesOf = (each: Existing, at: number): readonly Property[] => [
      ...computedOf(each, exchange, locks),
      ...(typeof wanted === 'string' ? [] : namedOnlyOf(each, checksums[at])),
      // Older rows store times and checksums like any other property.
      ...(stored[at] ?? []).filter(isStored),
    ]
    return resources.map((each, at) => responseOf(exchange, each, chosen(wanted, propertiesOf(each, at)))).join('')
  }

  async function* pieces(): AsyncGenerator<string> {
    let start = documentStart('multistatus')
    const waiting = [top]
    for await (const member of hasMembers ? membersOf(exchange.files, top) : []) {
      if (waiting.length === resourcesPerPiece) {
        yield start + (await described(waiting.splice(0)))
        start = ''
      }
      waiting.push(member)
    }
    yield `${start}${await described(waiting)}</D:multistatus>\n`
  }

  await sendPieces(exchange, 207, { 'content-type': xmlType }, pieces())
}

export async function onProppatch(exchange: Exchange, resource: Resource): Promise<void> {
  const target = existing(resource)
  if (target.stat.kind === 'file') writableParentOf(target)
  checkMayModify(target)
  const checkLocks = async (): Promise<void> =>
    checkUnlocked(exchange, await checkConditions(exchange, resource), resource)
  await checkLocks()
  const update = await readXml(exchange, 'propertyupdate')
  const changes = (update?.children ?? [])
    .filter((action) => action.is('set') || action.is('remove'))
    .flatMap((action) =>
      (action.child('prop')?.children ?? []).map((element) => {
        const { namespace, name } = element
        return { namespace, name, xml: action.is('set') ? element.toXml() : '' }
      }),
    )
  if (changes.length === 0) throw malformed('it must set or remove a property')
  const last = [...byName(changes).values()]
  const statuses = await Promise.all(last.map((change) => statusFor(exchange, target, change)))
  // The body may have taken long to arrive.
  await checkLocks()
  const isRefused = statuses.some((status) => status !== 200)
  if (!isRefused) await apply(exchange, target, last)
  const outcomes = last.map((change, at) => {
    const status = statuses[at] ?? 200
    return propstat(status === 200 && isRefused ? 424 : status, [emptyElement(change)])
  })
  sendXml(exchange.response, 207, 'multistatus', responseOf(exchange, target, outcomes.join('')))
}

/** 200 if the change can be made, 409 if only its value is wrong. A change without XML is a removal. */
async function statusFor(exchange: Exchange, { stat }: Existing, change: Property): Promise<number> {
  if (isStored(change)) return 200
  if (!hasDigest(stat) || change.xml === '') return 403
  if (isTime(change)) return timeIn(exchange, change) === undefined ? 409 : 200
  if (!isChecksums(change)) return 403
  // rclone sends the checksum that it knows along with a time.
  const [known] = await exchange.checksums.read([stat], exchange.clock.now() + checksumWaitMsMax)
  const accepted = known === undefined ? [] : [`md5:${known.md5}`, `sha1:${known.sha1}`]
  const claimed = textIn(change.xml).toLowerCase().split(' ')
  return claimed.every((each) => accepted.includes(each)) ? 200 : 409
}

async function apply(exchange: Exchange, { stat }: Existing, changes: readonly Property[]): Promise<void> {
  const stored = byName(changes.filter(isStored))
  if (stored.size > 0)
    await exchange.properties.change(stat, (before) =>
      [...new Map([...byName(before), ...stored]).values()].filter(({ xml }) => xml !== ''),
    )
  const time = changes.findLast(isTime)
  const modifiedMs = time && timeIn(exchange, time)
  if (modifiedMs !== undefined) await exchange.files.setModified(stat.capability, modifiedMs)
}

function timeIn({ clock }: Exchange, { xml }: Property): number | undefined {
  const text = textIn(xml)
  return timeOfSeconds(text) ?? timeOfHttpDate(text, clock.wallMs())
}

async function wantedBy(exchange: Exchange): Promise<Wanted> {
  const body = await readXml(exchange, 'propfind')
  if (body === undefined || body.child('allprop')) return 'all'
  if (body.child('propname')) return 'names'
  const names = body.child('prop')?.children
  if (names === undefined) throw malformed('it needs one of allprop, propname and prop')
  return [...byName(names).values()]
}

function computedOf(resource: Existing, exchange: Exchange, locks: Locks): readonly Property[] {
  return [...computed].flatMap(([name, compute]) => {
    const content = compute(resource, exchange, locks)
    return content === undefined ? [] : [{ namespace: 'DAV:', name, xml: dav(name, content) }]
  })
}

function namedOnlyOf({ stat }: Existing, checksums: FileChecksums | undefined): readonly Property[] {
  const property = ({ namespace, name }: Name, content: string): Property => {
    return { namespace, name, xml: `<${name} xmlns="${namespace}">${content}</${name}>` }
  }
  const times = [
    property(secondsName, String(Math.floor(stat.modifiedMs / 1_000))),
    property(windowsTimeName, new Date(stat.modifiedMs).toUTCString()),
  ]
  if (checksums === undefined) return times
  return [...times, property(checksumsName, `<checksum>SHA1:${checksums.sha1} MD5:${checksums.md5}</checksum>`)]
}

function chosen(wanted: Wanted, properties: readonly Property[]): string {
  if (wanted === 'names') return propstat(200, properties.map(emptyElement))
  if (wanted === 'all')
    return propstat(
      200,
      properties.map(({ xml }) => xml),
    )
  const present = byName(properties)
  const found = wanted.flatMap((name) => present.get(keyOf(name))?.xml ?? [])
  const missing = wanted.filter((name) => !present.has(keyOf(name))).map(emptyElement)
  if (missing.length === 0) return propstat(200, found)
  return (found.length === 0 ? '' : propstat(200, found)) + propstat(404, missing)
}

function responseOf({ urls }: Exchange, { names, stat }: Existing, content: string): string {
  return `${dav('response', dav('href', urls.hrefOf(names, stat.kind === 'folder')), content)}\n`
}

function propstat(status: number, elements: readonly string[]): string {
  return dav('propstat', dav('prop', elements.join('')), statusElement(status))
}

function isStored(name: Name): boolean {
  return !(name.namespace === 'DAV:' && computed.has(name.name)) && !isTime(name) && !isChecksums(name)
}

function isTime(name: Name): boolean {
  return timeKeys.has(keyOf(name))
}

function isChecksums(name: Name): boolean {
  return keyOf(name) === keyOf(checksumsName)
}

function byName<Named extends Name>(all: readonly Named[]): ReadonlyMap<string, Named> {
  return new Map(all.map((each) => [keyOf(each), each]))
}

function keyOf({ namespace, name }: Name): string {
  return `${name} ${namespace}`
}
