/** The files of the console's page. They contain nothing about the system, so they need no session. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { gzipSync } from 'node:zlib'
import { builtPage } from './built-pages.ts'
import { sentences } from './spanish-sentences.ts'

export type Asset = (request: IncomingMessage, response: ServerResponse) => void

const html = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Cardumen</title>
<link rel="icon" href="icon.svg">
<link rel="stylesheet" href="console.css">
<script src="console.js" defer></script>
<body><noscript>This page needs JavaScript. <span lang="es">Esta página necesita JavaScript.</span></noscript>
`

/** The logo, which the site shows too. */
export const icon = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32" fill="#1580c4">${[
  [3, 6],
  [12, 16],
  [3, 26],
]
  .map(([x, y]) => `<path d="M${x} ${y}l-3 -4v8zq9 -9 19 0q-10 9 -19 0"/>`)
  .join('')}</svg>`

/** By their paths, relative to the page. */
export function consoleAssets(): ReadonlyMap<string, Asset> {
  const { script, style } = builtPage('console')
  return new Map([
    ['', asset('text/html', html)],
    ['console.js', asset('text/javascript', script)],
    ['console.css', asset('text/css', style)],
    ['spanish.json', asset('application/json', JSON.stringify(sentences))],
    ['icon.svg', asset('image/svg+xml', icon)],
  ])
}

function asset(type: string, text: string): Asset {
  const compressed = gzipSync(text)
  return (request, response) => {
    response.setHeader('content-type', `${type}; charset=utf-8`)
    if (/\bgzip\b/.test(request.headers['accept-encoding'] ?? ''))
      response.setHeader('content-encoding', 'gzip').end(compressed)
    else response.end(text)
  }
}
