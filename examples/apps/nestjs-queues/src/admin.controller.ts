/** Counts, pauses, empties and limits the queues. Put your own guard before these routes. */
import { BadRequestException, Body, Controller, Delete, Get, Param, Patch } from '@nestjs/common'
import { z } from 'zod'
import { queueNames, QueuesService } from './queues.service'

const Count = z.int().min(1).max(1_000)
/** `slots` limits this server's worker, and `concurrency` all servers together. */
const Change = z.strictObject({ isPaused: z.boolean(), slots: Count, concurrency: Count }).partial()

@Controller('admin/queues')
export class AdminController {
  constructor(private readonly queues: QueuesService) {}

  @Get()
  list() {
    return Promise.all(queueNames.map((name) => this.show(name)))
  }

  @Get(':name')
  async show(@Param('name') name: string) {
    const { queue, worker } = this.queues.get(name)
    return { ...(await queue.describe({ countDone: true })), slots: worker.concurrency }
  }

  @Patch(':name')
  async change(@Param('name') name: string, @Body() body: unknown) {
    const { queue, worker } = this.queues.get(name)
    const { data, error } = Change.safeParse(body)
    if (error !== undefined) throw new BadRequestException(z.prettifyError(error))
    if (data.concurrency !== undefined) await this.queues.limit(name, data.concurrency)
    if (data.slots !== undefined) await worker.setConcurrency(data.slots)
    if (data.isPaused !== undefined) await (data.isPaused ? queue.pause() : queue.resume())
    return await this.show(name)
  }

  @Delete(':name/jobs')
  async empty(@Param('name') name: string) {
    return { cancelled: await this.queues.get(name).queue.empty() }
  }
}
