/**
 * Notices whether the program has registered an OpenTelemetry provider in this thread, without loading the API.
 */
import type { Tracer } from '../../../platform/tracer.ts'

/** All copies of version 1 of the API keep their providers under this key. */
const apiKey: unique symbol = Symbol.for('opentelemetry.js.api.1')

export function hasProvider(signal: 'trace' | 'metrics'): boolean {
  return (globalThis as { [apiKey]?: Readonly<Record<string, unknown>> })[apiKey]?.[signal] !== undefined
}

/**
 * Undefined if no provider is registered.
 * @returns a function that makes the tracer of a member.
 */
export async function registeredTracer(): Promise<((member: string | undefined) => Tracer) | undefined> {
  if (!hasProvider('trace')) return undefined
  const { OpenTelemetryTracer } = await import('./open-telemetry-tracer.ts')
  return (member) => new OpenTelemetryTracer(member)
}
