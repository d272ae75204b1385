/**
 * The gateway of the partner: a service at a path of its own directory that passes every call on to the other system.
 * Its identity follows from the path, so capabilities for it still work after a restart or with a new invitation.
 */
import { CardumenError, isCardumenError, restated } from '../base/cardumen-error.ts'
import { checkOptionNames, checkWait } from '../base/option-checks.ts'
import type { Signal } from '../base/signal.ts'
import { checkCloseOptions, type CloseOptions } from '../kernel/closing-time.ts'
import type { Served } from '../kernel/serving.ts'
import { settlesWithin } from '../kernel/sleep.ts'
import { namesToRow } from '../core/naming/directory/client.ts'
import type { System } from '../system/system.ts'
import { enterAt, identityAt } from '../core/node/local/served-path.ts'
import { GatewayLink } from './gateway-link.ts'
import { parseInvitation } from './invitation.ts'

/** The options of `connectGateway`. */
export interface ConnectGatewayOptions {
  /** Replaces the `host:port` in the invitation. The certificate must still be the same. */
  readonly address?: string | undefined
  /** Ends the wait for the other gateway's first answer. It has no effect afterwards. */
  readonly signal?: Signal | undefined
}

/** Another system's service, which `connectGateway` offers at a path of this one. */
export interface ConnectedGateway extends AsyncDisposable {
  /** Takes no more calls, and lets running ones finish for up to 10 seconds, or `timeoutMs`. The name stays. */
  close(options?: CloseOptions): Promise<void>
}

/**
 * Makes the service of an invitation available at `path`, until it or the system is closed. Creates missing directories.
 * @throws CardumenError `invitation-invalid`, `unreachable`, `handshake-refused`, `capability-refused`,
 * `capability-expired`, `name-invalid`, `name-exists`, `port-taken`, `cancelled`.
 */
export async function connectGateway(
  system: System,
  invitation: string,
  path: string,
  options: ConnectGatewayOptions = {},
): Promise<ConnectedGateway> {
  checkOptionNames('connectGateway', options, ['address', 'signal'])
  checkWait(options)
  const { signal } = options
  const parsed = parseInvitation(invitation)
  const { directory } = system
  const names = namesToRow(path)
  const identity = identityAt('gateway', directory, names)
  const serving = Promise.withResolvers<Served>()
  const link = new GatewayLink({ ...parsed, address: options.address ?? parsed.address }, system.clock, serving.promise)
  await using undo = new AsyncDisposableStack()
  undo.defer(() => link.close())
  const connecting = link.connect()
  if (!(await settlesWithin(system.clock, Infinity, connecting, signal)))
    throw new CardumenError('cancelled', 'The wait for the gateway was cancelled.', { cause: signal?.reason })
  await connecting
  const served = await system.memberships
    .keep(
      `the gateway at ${path}`,
      ({ member }) => member.serve({ name: 'gateway', operations: {} }, {}, { identity, forwarder: link }),
      ({ member }, former) => member.resume(former),
    )
    .catch((error: unknown) => {
      if (!isCardumenError(error, 'port-taken')) throw error
      throw restated(error, { message: `A gateway already serves ${path}.`, hint: 'Stop it, or choose another path.' })
    })
  serving.resolve(served)
  await enterAt(directory, names, undo.use(served).capability)
  undo.move()
  void system.memberships.ended.then(() => link.close())
  const close = async (closeOptions?: CloseOptions): Promise<void> => {
    checkCloseOptions(closeOptions)
    await served.close(closeOptions).finally(() => link.close())
  }
  return { close, [Symbol.asyncDispose]: () => close() }
}
