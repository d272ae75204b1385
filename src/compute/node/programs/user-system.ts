/** The system of a user process. This module is loaded only there, and opens the socket to its member once. */
import { Socket } from 'node:net'
import { userSystemOf } from '../../user-processes/client.ts'
import type { UserSystem } from '../../user-processes/interface.ts'
import { relayOver } from './relay-socket.ts'

const relayDescriptor = 5

export const ownUserSystem: UserSystem = userSystemOf(
  relayOver(new Socket({ fd: relayDescriptor, readable: true, writable: true })),
  process.env,
)
