# A Sidekiq application in Sentinel mode. `sidekiq -r ./sidekiq_queue.rb` runs its jobs, and `ruby sidekiq_queue.rb` sends them.
require "sidekiq"

$stdout.sync = true
# The warnings would push every real error out of the log of a failed test.
Redis.silence_deprecations = true if Redis.respond_to?(:silence_deprecations=)
sentinels = ENV["SENTINELS"].split(",").map { |address| address.split(":").then { |host, port| {host: host, port: port.to_i} } }
options = {url: "redis://#{ENV["MASTER"]}", sentinels: sentinels, role: :master}
Sidekiq.configure_server { |config| config.redis = options }
Sidekiq.configure_client { |config| config.redis = options }
Sidekiq.logger.level = Logger::WARN

class Record
  include Sidekiq::Worker

  def perform(job)
    puts "holding" if File.exist?(ENV["HOLD"])
    sleep 0.02 while File.exist?(ENV["HOLD"])
    puts "done #{job}"
  end
end

if __FILE__ == $PROGRAM_NAME
  (0..).each do |job|
    Record.perform_async(job)
    puts "acknowledged #{job}"
  # redis-rb 4.8 does not wrap every error of the socket, such as a reset while it connects to a node that is dying.
  rescue Redis::BaseError, SystemCallError => error
    puts error.inspect
  ensure
    sleep 0.02
  end
end
