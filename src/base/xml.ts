/** Reads the XML that PNML and WebDAV need: elements, attributes and text. It defines no entities and opens no other file. */

export interface XmlElement {
  /** Without its namespace prefix. */
  readonly name: string
  readonly prefix: string
  readonly line: number
  /** How much of its parent's text comes before it. */
  readonly textOffset: number
  readonly attributes: Map<string, string>
  readonly children: XmlElement[]
  text: string
}

const depthMax = 100
const entities = new Map(Object.entries({ '&lt;': '<', '&gt;': '>', '&amp;': '&', '&quot;': '"', '&apos;': "'" }))
const skipped = /<!--.*?-->|<\?.*?\?>|<!DOCTYPE[^[>]*>/sy
const characters = /([^<]+)|<!\[CDATA\[(.*?)\]\]>/sy
const tagStart = /<(\/?)(?:([\w.-]+):)?([\p{L}_][\p{L}\w.-]{0,999})/uy
const attribute = /\s+([^\s=<>/]+)\s*=\s*(?:"([^"]*)"|'([^']*)')/y
const tagEnd = /\s*(\/?)>/y

/**
 * Returns the elements at the top level.
 * @param elementsMax - each element takes about 400 bytes, however short it is in the source.
 * @param refusal - makes the error to throw.
 */
export function parseXml(
  source: string,
  elementsMax: number,
  refusal: (element: XmlElement, problem: string) => Error,
): readonly XmlElement[] {
  let [offset, line, elements] = [0, 1, 0]
  const newElement = (name: string, prefix = '', textOffset = 0): XmlElement => ({
    name,
    prefix,
    line,
    textOffset,
    attributes: new Map(),
    children: [],
    text: '',
  })
  const document = newElement('')
  const open: XmlElement[] = []
  while (offset < source.length) {
    const parent = open.at(-1) ?? document
    const text = take(characters)
    if (text !== null) parent.text += text[2] ?? unescaped(text[0])
    else if (take(skipped) === null) readTag(parent)
  }
  const unclosed = open.at(-1)
  if (unclosed !== undefined) throw refusal(unclosed, 'is never closed; the file may be cut off')
  return document.children

  function readTag(parent: XmlElement): void {
    const [, slash, prefix, name] = take(tagStart) ?? []
    if (name === undefined) throw refusal(newElement(take(/<([^\s>]*)/y)?.[1] ?? ''), 'is not valid or supported XML')
    const element = newElement(name, prefix, parent.text.length)
    for (let found = take(attribute); found !== null; found = take(attribute))
      element.attributes.set(found[1] ?? '', unescaped((found[2] ?? found[3] ?? '').replaceAll(/\r\n|[\t\n\r]/g, ' ')))
    const end = take(tagEnd)
    if (end === null) throw refusal(element, 'is malformed: expected name="value" or ">"')
    if (slash === '') {
      if (++elements > elementsMax) throw refusal(element, `is beyond the limit of ${elementsMax} elements`)
      parent.children.push(element)
      if (end[1] === '' && open.push(element) > depthMax) throw refusal(element, 'is nested too deeply')
    } else if (open.pop() === undefined) throw refusal(element, 'is closed, but was never opened')
    else if (parent.name !== name || parent.prefix !== element.prefix)
      throw refusal(parent, `is closed by </${name}> in line ${line}`)
  }

  function take(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = offset
    const found = pattern.exec(source)
    offset += found?.[0].length ?? 0
    line += found?.[0].match(/\r\n?|\n/g)?.length ?? 0
    return found
  }
}

function unescaped(text: string): string {
  return text.replaceAll(/&#(\d+|x[\da-f]+);|&\w+;/gi, (entity, digits: string | undefined) => {
    const code = Number(`0${digits}`)
    return code <= 0x10_ff_ff ? String.fromCodePoint(code) : (entities.get(entity) ?? entity)
  })
}
