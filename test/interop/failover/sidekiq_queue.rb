# A Sidekiq application in Sentinel mode. `sidekiq -r ./sidekiq_queue.rb` runs its jobs, and `ruby sidekiq_queue.rb` sends them.
require "sidekiq"

$stdout.sync = true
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
  rescue Redis::BaseError => error
    puts error.inspect
  ensure
    sleep 0.02
  end
end
