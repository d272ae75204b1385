/**
 * `cardumen call`: calls an operation of a service, or of the object that a path or a capability refers to. The argument
 * and the result are JSON.
 *
 * The command does not know any schema: the server checks the argument and reports what is wrong with it.
 */
import process from 'node:process'
import { usageError } from '../../admin/errors.ts'
import { namesOf } from '../../admin/shown-members.ts'
import { CardumenError, isCardumenError, recoverWith, restated } from '../../base/cardumen-error.ts'
import { messageBytesMax } from '../../base/frames/cells.ts'
import { isName } from '../../base/name.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { type CallOptions, defineService, type Service } from '../../kernel/service.ts'
import type { System } from '../../system/system.ts'
import { argument, defineCommand, option, timeOption } from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { Interruption } from '../shell/interruption.ts'
import { joinServed } from '../shell/joined.ts'
import { jsonOperand } from '../shell/json-operand.ts'
import { plain } from '../../core/node/local/plain-value.ts'
import { clientTargetOf, targetHelp } from '../shell/target.ts'
import { printUnredacted } from '../shell/terminal.ts'

const timeoutMsDefault = 30_000

export const callCommand = defineCommand({
  name: 'call',
  summary: 'call an operation of a service',
  description:
    'Calls an operation of TARGET, usually the name of a service. The argument is JSON; "-" reads it from stdin.\nThe result is printed as JSON; with --stream, one line per result.',
  inputs: [
    argument('<target>', 'name of a service, path, or capability'),
    argument('<operation>', 'operation of the service'),
    argument('[json]', 'argument; omit it if the operation takes none'),
    option('--text', 'print capabilities in results as text; the text is secret'),
    option('--stream', 'the operation returns a stream of results'),
    option('--key <key>', 'for a durable object: a repeated call with this key gets the first result'),
    timeOption('--timeout <time>', 'how long to wait (default: 30 s, or no limit with --stream)'),
  ],
  notes: [targetHelp],
  examples: [
    ['cardumen call member.m1 status', 'ask a member for its status'],
    [`cardumen call greeter greet '{"who":"you"}'`, 'with an argument'],
    ['cardumen call counter countTo 10 --stream', 'one line per result'],
    ['cardumen call greeter greet - < who.json', 'read the argument from a file'],
    ['cardumen call /services/mail send', 'call the object at a path'],
  ],
  async run(options, target: string, operation: string, json?: string) {
    const input = await jsonOperand('The argument', json, messageBytesMax)
    using interruption = new Interruption()
    await using system = await joinServed(options)
    const { stream = false, text: withSecrets = false, timeout, key } = options
    const timeoutMs = timeout ?? (stream ? Number.POSITIVE_INFINITY : timeoutMsDefault)
    try {
      const service = defineService(isName(target) ? target : 'object', { [operation]: { stream } })
      const callOptions = { timeoutMs, signal: interruption.signal }
      const found = await clientTargetOf(system, target)
      const durable = await durableServiceOf(system, found, operation, callOptions)
      if (durable === undefined && key !== undefined) throw usageError('--key is only for durable objects.')
      if (durable !== undefined && stream) throw usageError('A durable object has no streams; leave out --stream.')
      const client =
        durable === undefined ? system.open(service, found) : system.internals.work.objects.open(durable, found)
      // No schemas are known here, so the client's type does not describe the argument and the result.
      const answer: unknown = client[operation]?.(input as never, { ...callOptions, ...(key !== undefined && { key }) })
      if (stream)
        for await (const item of answer as AsyncIterable<unknown>)
          printUnredacted(JSON.stringify(plain(item, withSecrets)))
      else printUnredacted(JSON.stringify(plain(await answer, withSecrets), undefined, process.stdout.isTTY ? 2 : 0))
      return exitCode.ok
    } catch (error) {
      if (interruption.signal.aborted) return interruption.exitCode
      throw explained(error, system, target)
    }
  },
})

/** Undefined if the target is not a durable object. */
async function durableServiceOf(
  system: System,
  target: string | Capability,
  operation: string,
  options: Pick<CallOptions, 'signal' | 'timeoutMs'>,
): Promise<Service | undefined> {
  if (typeof target === 'string' && isName(target)) return undefined
  const capability = typeof target === 'string' ? (await system.directory.lookup(target, options)).capability : target
  const { serviceOf } = await import('../../work/objects/inspect.ts')
  const service = await serviceOf(system.internals, capability, options).catch(recoverWith(undefined, 'wrong-kind'))
  if (service === undefined || operation in service.operations) return service
  const known = Object.keys(service.operations).join(', ')
  throw new CardumenError('operation-unknown', `${service.name} has no operation "${operation}"; it has ${known}.`)
}

/** Returns the same error with a hint that only this command can give. */
function explained(error: unknown, system: System, name: string): unknown {
  if (isCardumenError(error, 'name-unknown') && isName(name)) {
    const names = namesOf(system).filter((each) => each !== name)
    const hint = names.length === 0 ? 'No services are running.' : `Names in use: ${names.join(', ')}`
    return restated(error, { hint })
  }
  if (!isCardumenError(error, 'timed-out')) return error
  return restated(error, { hint: 'Wait longer with --timeout.' })
}
