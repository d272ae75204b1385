/**
 * The contract of a fault handler, Chorus's exception port: a service that any program may serve, and that is told of
 * the faults of the programs for which it was named.
 */
import { listOf, objectOf, oneOf, optional, text, wholeNumber } from '../../kernel/schemas.ts'
import { defineService, type Handlers } from '../../kernel/service.ts'
import { faultCharactersMax } from '../../platform/processes.ts'
import { argumentCharactersMax, argumentsMax } from '../interface.ts'

/** Holds the name, path or capability of a program's handler. */
export const faultsVariable = 'CARDUMEN_FAULTS_TO'

const words = text(faultCharactersMax)

/** The contract of a service that decides what happens when a program fails. */
export const FaultHandler = defineService('fault-handler', {
  /** Only the answer `continue` saves a program, and only from an exception or a rejection. */
  handle: {
    input: objectOf({
      kind: oneOf('uncaught-exception', 'unhandled-rejection', 'exit', 'signal'),
      program: objectOf({
        module: words,
        args: listOf(text(argumentCharactersMax), argumentsMax),
        pid: wholeNumber(),
      }),
      /** The member that runs the program. */
      member: words,
      /** Set for an exception or a rejection. */
      error: optional(objectOf({ name: words, message: words, stack: words })),
      /** Set for an exit. */
      code: optional(wholeNumber()),
      signal: optional(words),
    }),
    output: optional(oneOf('continue', 'end')),
  },
})

/** What a fault handler is told about a failure. */
export type ProgramFault = Parameters<Handlers<(typeof FaultHandler)['operations']>['handle']>[0]
