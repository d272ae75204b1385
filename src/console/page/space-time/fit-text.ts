/** Measures the texts of the picture, and shortens them to the room that they have. */
import type { Phrase } from './phrases.ts'

export interface Fitted {
  readonly phrases: readonly Phrase[]
  readonly width: number
}

/** The style sheet sets the same fonts. */
const font = '12px system-ui, sans-serif'
const boldTones = new Set<Phrase['tone']>(['outcome', 'fault'])
/** A shorter piece of a text says nothing. */
const pieceWidthMin = 28
/** Sums of widths are not exact. */
const roundingPx = 0.01
const pens = [font, `600 ${font}`].map((each) => {
  const pen = document.createElement('canvas').getContext('2d')
  if (pen !== null) pen.font = each
  return pen
})

export function widthOf(text: string, tone: Phrase['tone'] = 'plain'): number {
  return pens[Number(boldTones.has(tone))]?.measureText(text).width ?? 8 * text.length
}

/** The width that the phrases need without their details, or with the brief forms of those that have one. */
export function neededWidth(phrases: readonly Phrase[]): number {
  return phrases.reduce((sum, phrase, index) => sum + leastWidth(phrase, index), 0)
}

function leastWidth({ text, tone, brief }: Phrase, index: number): number {
  const least = tone === 'detail' && index > 0 ? brief : text
  return least === undefined ? 0 : widthOf(`${least} `, tone)
}

/** Details get only the room that the other phrases leave. Each fitted phrase ends with a space. */
export function fit(phrases: readonly Phrase[], room: number): Fitted {
  let spare = room - neededWidth(phrases)
  let width = 0
  const fitted = phrases.flatMap((phrase, index) => {
    const { text, tone, brief } = phrase
    const isDetail = tone === 'detail' && index > 0
    const least = leastWidth(phrase, index)
    const own = isDetail ? Math.min(least + Math.max(0, spare), room - width + roundingPx) : room - width
    const isBrief = brief !== undefined && widthOf(`${text} `, tone) > own
    const shown = shortened(`${isBrief ? brief : text} `, own, tone)
    if (shown === '') return []
    const taken = widthOf(shown, tone)
    width += taken
    if (isDetail) spare -= taken - least
    return [{ text: shown, tone }]
  })
  return { phrases: fitted, width }
}

export function shortened(text: string, room: number, tone: Phrase['tone'] = 'plain'): string {
  let width = widthOf(text, tone)
  if (width <= room) return text
  if (room < pieceWidthMin) return ''
  let [length, cut] = [text.length, text]
  while (width > room && length > 0) {
    length = Math.min(length - 1, Math.floor((length * room) / width))
    cut = `${text.slice(0, length).toWellFormed()}… `
    width = widthOf(cut, tone)
  }
  return cut
}
