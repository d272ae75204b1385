/**
 * A trace as one HTML file, with the picture of the console. It can be sent by mail and opened from disk: it loads
 * nothing, and its content security policy lets only its own script and style run.
 */
import { hash } from 'node:crypto'
import { escaped, plainText } from '../../simulator/traces/plain-text.ts'
import { eventsOf, type TraceWindow } from '../../simulator/traces/trace-window.ts'
import { builtPage } from '../built-pages.ts'

export interface OpenedTrace {
  readonly window: TraceWindow
  /** The command that repeats the run; a recording of a real system has none. */
  readonly command: string | undefined
}

const titleLengthMax = 300

/** @throws CardumenError `trace-invalid`, `trace-newer` if the page could not draw the window. */
export function tracePage(trace: OpenedTrace, title: string): string {
  eventsOf(trace.window)
  const { script: bundled, style } = builtPage('trace')
  // Nothing may close its element early, or open a comment in it.
  const script = bundled.replaceAll(/<(?=\/?script|!--)/gi, '\\x3c')
  const data = JSON.stringify(trace).replaceAll('<', '\\u003c')
  const policy = `default-src 'none'; script-src ${hashOf(script)}; style-src ${hashOf(style)}; img-src data:; base-uri 'none'; form-action 'none'`
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escaped(plainText(title, titleLengthMax))}</title>
<link rel="icon" href="data:,">
<style>${style}</style>
<body><noscript>This page needs JavaScript. <span lang="es">Esta página necesita JavaScript.</span></noscript>
<script type="application/json" id="trace">${data}</script>
<script>${script}</script>
</html>
`
}

/** A browser turns CRLF into LF before it computes the hash. */
function hashOf(text: string): string {
  return `'sha256-${hash('sha256', text.replaceAll('\r\n', '\n'), 'base64')}'`
}
