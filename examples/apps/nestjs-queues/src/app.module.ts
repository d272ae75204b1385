/** Provides the `System`, and leaves it when the last request has been answered. */
import { Module, type OnApplicationShutdown } from '@nestjs/common'
import { join, System } from 'cardumen'
import { AdminController } from './admin.controller'
import { PhotoJobs } from './photo-jobs'
import { PhotoLibrary } from './photo-library'
import { PhotosController } from './photos.controller'
import { QueuesService } from './queues.service'

@Module({
  controllers: [AdminController, PhotosController],
  providers: [PhotoJobs, PhotoLibrary, QueuesService, { provide: System, useFactory: () => join() }],
})
export class AppModule implements OnApplicationShutdown {
  constructor(private readonly system: System) {}

  async onApplicationShutdown(): Promise<void> {
    await this.system.close()
  }
}
