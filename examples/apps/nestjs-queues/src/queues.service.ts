/** Runs a worker for each queue for as long as the application lives. */
import { Injectable, NotFoundException, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common'
import { defineWork, type Queue, type ServedWork, System } from 'cardumen'
import { PhotoJobs } from './photo-jobs'

export const queueNames = ['metadata', 'thumbnails', 'faces'] as const
const slotsAtStart = { metadata: 5, thumbnails: 3, faces: 1 }

@Injectable()
export class QueuesService implements OnApplicationBootstrap, OnModuleDestroy {
  private readonly byName = new Map<string, { path: string; queue: Queue; worker: ServedWork }>()
  private readonly work

  constructor(
    private readonly system: System,
    jobs: PhotoJobs,
  ) {
    this.work = defineWork('photos', jobs)
  }

  async onApplicationBootstrap(): Promise<void> {
    for (const name of queueNames) {
      const path = `/queues/${name}`
      const worker = await this.system.serve(this.work, { queues: [path], concurrency: slotsAtStart[name] })
      this.byName.set(name, { path, queue: this.system.queue(path), worker })
    }
  }

  /** Lets running jobs finish. */
  async onModuleDestroy(): Promise<void> {
    await Promise.all([...this.byName.values()].map(({ worker }) => worker.close()))
  }

  get(name: string) {
    const found = this.byName.get(name)
    if (found === undefined) throw new NotFoundException(`The queues are ${queueNames.join(', ')}.`)
    return found
  }

  /** The limit holds for all servers together, and is stored with the queue. */
  async limit(name: string, concurrency: number): Promise<void> {
    await this.system.queue(this.get(name).path, { concurrency }).describe()
  }

  async add(id: string): Promise<void> {
    const photos = this.system.open(this.work)
    for (const name of queueNames)
      await photos[name].with({ queue: this.get(name).queue, key: `${name}-${id}`, attempts: 3 }).start(id)
  }
}
