/**
 * Reads a place/transition net from PNML (ISO/IEC 15909-2), with Tina's time intervals and PIPE's spelling of labels.
 *
 * What only concerns the drawing is skipped. Anything else that is not understood could change what the net does, so it is
 * refused by name.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { plainText } from '../../../simulator/traces/plain-text.ts'
import type { Interval, Net } from './net.ts'
import { parseXml, type XmlElement } from '../../../base/xml.ts'

const elementsMax = 1_000_000

const decorations = ['name', 'graphics', 'toolspecific', 'label', 'labels']
const pageParts = ['page', 'place', 'transition', 'arc', 'referencePlace', 'referenceTransition']
const labelParts = ['text', 'value']
/** The elements and `@attributes` that each element may have, besides decorations and an id. */
const grammar = new Map(
  Object.entries({
    net: [...pageParts, '@type', 'token', 'tokenclass', 'finalmarkings'],
    page: pageParts,
    place: ['initialMarking', 'capacity'],
    transition: ['delay', 'orientation', 'rate', 'timed', 'infiniteServer', 'priority'],
    arc: ['@source', '@target', '@type', 'inscription', 'type', 'arctype', 'arcpath', 'tagged'],
    referencePlace: ['@ref'],
    referenceTransition: ['@ref'],
    initialMarking: labelParts,
    inscription: labelParts,
    delay: ['interval'],
    interval: ['@closure', 'cn', 'ci', 'infinity'],
    cn: ['@type'],
  }),
)

/** @throws CardumenError `option-invalid`, with the line and the element. */
export function readPnml(source: string): Net {
  const parts = partsOf(onlyNet(parseXml(source, elementsMax, refusal)))
  const all = (kind: string): XmlElement[] => parts.filter(({ name }) => name === kind)
  const nodes = nodesById(parts.filter(({ name }) => name !== 'arc'))
  const places = namesOf(all('place'))
  const transitions = new Map(
    Array.from(namesOf(all('transition')), ([node, name]) => {
      const arcs = (): Map<string, number> => new Map()
      return [node, { name, takes: arcs(), gives: arcs(), inhibitors: arcs(), interval: intervalOf(node) }]
    }),
  )
  checkNoPriorities(all('transition'))
  for (const arc of all('arc')) {
    const [from, to] = [endOf(arc, 'source', nodes), endOf(arc, 'target', nodes)]
    const place = places.get(from) ?? places.get(to)
    const transition = transitions.get(from) ?? transitions.get(to)
    if (place === undefined || transition === undefined) throw refusal(arc, 'must join a place and a transition')
    const type = textOf(childOf(arc, 'type') ?? childOf(arc, 'arctype')) || (arc.attributes.get('type') ?? 'normal')
    const weight = countOf(childOf(arc, 'inscription'), 1)
    const { takes, gives, inhibitors } = transition
    const side = places.has(from) ? takes : gives
    if (type === 'normal') side.set(place, (side.get(place) ?? 0) + weight)
    else if (type === 'inhibitor' && side === takes)
      inhibitors.set(place, Math.min(inhibitors.get(place) ?? weight, weight))
    else throw refusal(arc, `has the type "${type}"; only normal arcs, and inhibitor arcs from a place, are supported`)
  }
  const marked = Array.from(places, ([node, name]) => [name, tokensOf(node)] as const)
  return { places: new Map(marked), transitions: [...transitions.values()] }
}

function onlyNet(roots: readonly XmlElement[]): XmlElement {
  const [net, second] = roots.flatMap((root) => {
    if (root.name !== 'pnml') throw refusal(root, 'is not <pnml>; export the net as PNML')
    return root.children.filter(({ name }) => !decorations.includes(name))
  })
  if (net === undefined) throw new CardumenError('option-invalid', 'The file has no <pnml> element with a <net> in it.')
  if (net.name !== 'net' || second !== undefined)
    throw refusal(second ?? net, 'is not supported: expected a single <net>')
  checkGrammar(net)
  return net
}

function checkGrammar(element: XmlElement): void {
  const allowed = grammar.get(element.name)
  if (allowed === undefined) return
  for (const name of element.attributes.keys())
    if (!allowed.includes(`@${name}`) && !/^(id|xmlns)$|:/.test(name))
      throw refusal(element, `has the attribute "${name}", which is not supported`)
  for (const child of element.children) {
    if (!allowed.includes(child.name) && !decorations.includes(child.name))
      throw refusal(child, `in <${element.name}> is not supported; export a plain place/transition net`)
    checkGrammar(child)
  }
}

function partsOf(page: XmlElement): XmlElement[] {
  const parts = page.children.filter(({ name }) => pageParts.includes(name))
  return parts.flatMap((part) => (part.name === 'page' ? partsOf(part) : part))
}

function nodesById(nodes: readonly XmlElement[]): Map<string, XmlElement> {
  const byId = new Map<string, XmlElement>()
  for (const node of nodes) {
    const id = node.attributes.get('id')
    if (id === undefined || byId.has(id) || /\p{Cc}/u.test(id)) throw refusal(node, 'needs a printable id of its own')
    byId.set(id, node)
  }
  return byId
}

/** Ids are unique but often generated, so names are used if they are unique too. */
function namesOf(nodes: readonly XmlElement[]): Map<XmlElement, string> {
  const idOf = ({ attributes }: XmlElement): string => attributes.get('id') ?? ''
  const nameOf = (node: XmlElement): string =>
    plainText(textOf(childOf(node, 'name')).replaceAll(/\s+/g, ' '), 100) || idOf(node)
  const isUnique = new Set(nodes.map(nameOf)).size === nodes.length
  return new Map(nodes.map((node) => [node, isUnique ? nameOf(node) : idOf(node)]))
}

function endOf(
  from: XmlElement,
  attribute: string,
  nodes: ReadonlyMap<string, XmlElement>,
  hopsLeft = 100,
): XmlElement {
  const id = from.attributes.get(attribute) ?? ''
  const node = nodes.get(id)
  if (node === undefined || hopsLeft === 0)
    throw refusal(from, `has the ${attribute} "${id}", which leads to no place or transition`)
  return node.name.startsWith('reference') ? endOf(node, 'ref', nodes, hopsLeft - 1) : node
}

function tokensOf(place: XmlElement): number {
  const capacity = childOf(place, 'capacity')
  if (capacity && countOf(capacity, 0) > 0) throw refusal(capacity, 'is not supported; add a place for the free room')
  return countOf(childOf(place, 'initialMarking'), 0)
}

/** PIPE writes these labels on every transition. They only decide what can fire if they differ. */
function checkNoPriorities(transitions: readonly XmlElement[]): void {
  for (const name of ['priority', 'timed']) {
    const labels = transitions.map((transition) => childOf(transition, name))
    const first = labels.find((label) => label !== undefined)
    if (first && new Set(labels.map(textOf)).size > 1)
      throw refusal(first, 'differs between transitions, but priorities are not supported')
  }
}

function intervalOf(transition: XmlElement): Interval | undefined {
  const delay = childOf(transition, 'delay')
  if (delay === undefined) return undefined
  const interval = childOf(delay, 'interval')
  if (interval?.children.length !== 2) throw refusal(delay, 'needs an <interval> with two bounds')
  const [earliest = 0, latest = 0] = interval.children.map(timeOf)
  const closure = interval.attributes.get('closure') ?? 'closed'
  if (!['closed', 'open', 'closed-open', 'open-closed'].includes(closure))
    throw refusal(interval, `has the unknown closure "${closure}"`)
  if (earliest > latest || earliest === Infinity || (earliest === latest && closure !== 'closed'))
    throw refusal(interval, 'is empty')
  return { earliest, latest, excludesEarliest: closure.startsWith('open'), excludesLatest: closure.endsWith('open') }
}

function timeOf(bound: XmlElement): number {
  const text = textOf(bound)
  if (bound.name === 'infinity' || text === 'infty') return Infinity
  if (/^\d{1,9}(\.\d{1,6})?$/.test(text)) return Number(text)
  throw refusal(bound, `must be a time such as 4 or 0.25, with at most 9 digits and 6 decimals, not "${text}"`)
}

/** An absent or empty label counts as `least`. */
function countOf(label: XmlElement | undefined, least: number): number {
  const text = textOf(label).replace(/^Default,/, '')
  if (label === undefined || text === '') return least
  if (/^\d{1,9}$/.test(text) && Number(text) >= least) return Number(text)
  throw refusal(label, `must be a whole number from ${least} to 999999999, not "${text}"`)
}

function textOf(label: XmlElement | undefined): string {
  if (label === undefined) return ''
  const inner = childOf(label, 'text') ?? childOf(label, 'value')
  return inner ? textOf(inner) : (label.attributes.get('value') ?? label.text).trim()
}

function childOf(parent: XmlElement, name: string): XmlElement | undefined {
  const [child, second] = parent.children.filter((each) => each.name === name)
  if (second !== undefined) throw refusal(second, `appears twice in <${parent.name}>`)
  return child
}

function refusal({ name, line, attributes }: XmlElement, problem: string): CardumenError {
  const id = attributes.has('id') ? ` id="${attributes.get('id')}"` : ''
  return new CardumenError('option-invalid', plainText(`Line ${line}: <${plainText(name + id, 100)}> ${problem}.`, 300))
}
