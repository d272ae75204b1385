/** Tells the calls that Cardumen makes for itself from those that a program has written. */
import type { SeenCall } from '../../calls/call-window.ts'

const systemServices: ReadonlySet<string> = new Set([
  'acceptance',
  'directory',
  'export',
  'fault-handler',
  'file',
  'group',
  'object-owner',
  'places',
  'process',
  'run',
  'runner',
  'topic-combiner',
  'standard',
  'supervisor',
])
/** These carry the calls of a module's functions. */
const jobs = ['run.call', 'run.callMany']

export function isSystemCall({ operation }: SeenCall): boolean {
  const service = operation.slice(0, operation.lastIndexOf('.'))
  return (systemServices.has(service) && !jobs.includes(operation)) || service.endsWith('.std')
}
