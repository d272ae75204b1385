/** The options of the commands that listen on a port. */
import type { Option } from 'commander'
import { option, wholeNumber } from './command.ts'

export interface HttpListenOptions {
  readonly port?: number
  readonly listen?: string
  readonly acceptHost?: readonly string[]
}

export const listenOption = option('--listen <address>', 'address to listen on (default: 127.0.0.1)')

export function portOption(description: string): Option {
  return option('--port <number>', description, wholeNumber(0, 65_535))
}

export function httpListenOptions(portDescription = 'port to listen on (default: a free one)'): readonly Option[] {
  return [
    portOption(portDescription),
    listenOption,
    option<readonly string[]>(
      '--accept-host <name>',
      'also answer under this host name; may be repeated',
      (name, before = []) => [...before, name],
    ),
  ]
}
