/** Serves the built site to this machine only; VitePress's own server listens on every address. */
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { extname, join } from 'node:path'

const contentTypes: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript',
  '.json': 'application/json',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
  '.png': 'image/png',
  '.woff2': 'font/woff2',
}

/** `address` is that of the home page. */
export async function serve(
  folder: string,
  base: string,
  port: number,
): Promise<{ readonly server: Server; readonly address: string }> {
  const server = createServer((request, response) => {
    // The parser resolves "..", and the path is not decoded afterwards, so it stays within the folder.
    const path = URL.parse(request.url ?? '', 'http://localhost')?.pathname.replace(/\/$/, '/index.html') ?? ''
    readFile(join(folder, path.startsWith(base) ? path.slice(base.length) : '')).then(
      (bytes) =>
        response
          .writeHead(200, { 'content-type': contentTypes[extname(path)] ?? 'text/plain; charset=utf-8' })
          .end(bytes),
      () => response.writeHead(404).end('Not found\n'),
    )
  })
  await once(server.listen(port, '127.0.0.1'), 'listening')
  return { server, address: `http://127.0.0.1:${(server.address() as AddressInfo).port}${base}` }
}
