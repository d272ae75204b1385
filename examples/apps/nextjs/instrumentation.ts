/** Next.js calls `register` once in each server, before its first request, and not during a build. */
export async function register(): Promise<void> {
  if (process.env.NEXT_RUNTIME === 'nodejs') await (await import('@/lib/worker')).serveOrders()
}
