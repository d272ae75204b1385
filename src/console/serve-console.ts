/** The console on a loopback port of its own, as `cardumen console` serves it. */
import type { RequestListener } from 'node:http'
import process from 'node:process'
import { checkOptionNames } from '../base/option-checks.ts'
import { listen, type ListenOptions } from '../http/http-listener.ts'
import { isForLoopback } from '../http/request-source.ts'
import type { System } from '../system/system.ts'
import { consoleHandler, type ConsoleOptions } from './console-handler.ts'
import { metricsHandler } from './metrics/metrics-handler.ts'
import { spawnDetached } from '../os/spawn-detached.ts'

/** The options of `serveConsole`. */
export interface ServeConsoleOptions
  extends Pick<ConsoleOptions, 'allowChanges' | 'traceFiles' | 'redact'>,
    Omit<ListenOptions, 'listen'> {
  /** Opens the first link in a browser, if there is a desktop. */
  readonly open?: boolean
  /** Gets a link that lets one browser in, and the next whenever one was used. */
  onLink(link: string): void
}

/** A console that `serveConsole` is serving. */
export interface ServedConsole extends Disposable {
  /** The address of the page, without a token. */
  readonly url: string
  /** The system stays open. */
  close(): void
}

/** Serves the system's root directory on 127.0.0.1. @throws CardumenError `option-invalid` if it cannot listen. */
export async function serveConsole(system: System, options: ServeConsoleOptions): Promise<ServedConsole> {
  checkOptionNames('serveConsole', options, [
    'port',
    'cert',
    'key',
    'accessLog',
    'open',
    'allowChanges',
    'traceFiles',
    'redact',
    'onLink',
  ])
  const { port, cert, key, accessLog, open = false, allowChanges = false, traceFiles = [], redact = [] } = options
  const view = traceFiles[0] === undefined ? '' : `/traces?${new URLSearchParams({ file: traceFiles[0] }).toString()}`
  const onLinkUsed = (): void => options.onLink(handler.link(url) + view)
  const handler = consoleHandler(system, {
    capability: system.directory.capability,
    allowChanges,
    traceFiles,
    redact,
    onLinkUsed,
  })
  const metrics = metricsHandler(system)
  const route: RequestListener = (request, response) => {
    const next = (): void => handler(request, response)
    return isForLoopback(request) ? metrics(request, response, next) : next()
  }
  const listener = await listen('The console', route, { port, cert, key, accessLog }).catch((error: unknown) => {
    handler.close()
    throw error
  })
  const close = (): void => {
    handler.close()
    void listener.close()
  }
  const url: string = listener.url
  const link = handler.link(url) + view
  options.onLink(link)
  if (open) openBrowser(link)
  return { url, close, [Symbol.dispose]: close }
}

/** If no browser opens, the user still has the link. */
function openBrowser(link: string): void {
  const { DISPLAY, WAYLAND_DISPLAY, SSH_CONNECTION } = process.env
  const hasDesktop = process.platform === 'linux' ? Boolean(DISPLAY || WAYLAND_DISPLAY) : SSH_CONNECTION === undefined
  if (!hasDesktop) return
  const program = { darwin: 'open', win32: 'explorer' }[process.platform as string] ?? 'xdg-open'
  spawnDetached(program, [link], {})
    .on('error', () => undefined)
    .unref()
}
