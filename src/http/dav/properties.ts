/** PROPFIND and PROPPATCH. A listing is sent while it is read, so a folder of any size takes bounded memory. */
import { checkConditions, checkUnlocked, etagOf } from './conditions.ts'
import { choiceOf, type Exchange, FailedCondition, sendPieces, sendXml, xmlType } from './exchange.ts'
import { mediaTypeOf } from './get.ts'
import type { Locks } from './lock-table.ts'
import { activeLock, supportedLocks } from './locking.ts'
import type { Property } from './property-table.ts'
import { checkMayModify, type Existing, existing, membersOf, type Resource, writableParentOf } from './tree.ts'
import { dav, documentStart, emptyElement, malformed, type Name, readXml, statusElement } from './xml.ts'

const resourcesPerPiece = 64

type Wanted = 'all' | 'names' | readonly Name[]
/** Returns the content of the property, or undefined if the resource has none. */
type Computed = (resource: Existing, exchange: Exchange, locks: Locks) => string | undefined

/** The properties of the namespace `DAV:` that clients cannot set. */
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

export async function onPropfind(exchange: Exchange, resource: Resource): Promise<void> {
  const top = existing(resource)
  const depth = choiceOf(exchange, 'depth', ['infinity', '0', '1'])
  const wanted = await wantedBy(exchange)
  const hasMembers = top.stat.kind === 'folder' && depth !== '0'
  if (hasMembers && depth === 'infinity') throw new FailedCondition(403, dav('propfind-finite-depth'))
  const locks = await checkConditions(exchange, resource)
  const needsStored = typeof wanted === 'string' || !wanted.every(isComputed)

  async function described(resources: readonly Existing[]): Promise<string> {
    const stored = needsStored ? await exchange.properties.read(resources.map(({ stat }) => stat)) : []
    const propertiesOf = (each: Existing, at: number): readonly Property[] => [
      ...computedOf(each, exchange, locks),
      ...(stored[at] ?? []),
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
  const update = await readXml(exchange.request, 'propertyupdate')
  const changes = (update?.children ?? [])
    .filter((action) => action.is('set') || action.is('remove'))
    .flatMap((action) =>
      (action.child('prop')?.children ?? []).map((element) => {
        const { namespace, name } = element
        return { namespace, name, xml: action.is('set') ? element.toXml() : '' }
      }),
    )
  if (changes.length === 0) throw malformed('it must set or remove a property')
  checkUnlocked(exchange, await checkConditions(exchange, resource), resource)
  const last = byName(changes)
  const isRefused = changes.some(isComputed)
  if (!isRefused)
    await exchange.properties.change(target.stat, (before) =>
      [...new Map([...byName(before), ...last]).values()].filter(({ xml }) => xml !== ''),
    )
  const outcomes = [...last.values()].map((change) =>
    propstat(isComputed(change) ? 403 : isRefused ? 424 : 200, [emptyElement(change)]),
  )
  sendXml(exchange.response, 207, 'multistatus', responseOf(exchange, target, outcomes.join('')))
}

async function wantedBy({ request }: Exchange): Promise<Wanted> {
  const body = await readXml(request, 'propfind')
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

function isComputed({ namespace, name }: Name): boolean {
  return namespace === 'DAV:' && computed.has(name)
}

function byName<Named extends Name>(all: readonly Named[]): ReadonlyMap<string, Named> {
  return new Map(all.map((each) => [keyOf(each), each]))
}

function keyOf({ namespace, name }: Name): string {
  return `${name} ${namespace}`
}
