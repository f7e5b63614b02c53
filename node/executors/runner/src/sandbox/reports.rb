# Observes RSpec, which loads this file because `~/.rspec` requires it.
#
# The observer is no formatter, because that would replace the default one. It writes JUnit XML and requires no library,
# because the tests would see that library too.
module RedlatchReports
  OWN = __dir__

  # Whether an observed tool has started this process. A test may start RSpec, and may expect it to fail.
  def self.part_of_a_test?
    process = Process.pid
    until File.exist?("#{OWN}/running/#{process}")
      process = File.binread("/proc/#{process}/stat").rpartition(")").last.split[1]
    end
    true
  rescue SystemCallError
    false
  end

  def self.testcase(example)
    group, name = [example.metadata[:file_path], example.full_description].map do |text|
      text.to_s.dup.force_encoding("UTF-8").scrub.gsub(/[<>&"]/) { |sign| "&##{sign.ord};" }
    end
    detail = { passed: "", failed: "<failure/>" }.fetch(example.execution_result.status, "<skipped/>")
    # rspec-retry counts the failed tries.
    detail = "<flakyFailure/>" if detail.empty? && example.metadata[:retry_attempts].to_i > 0
    %(<testcase classname="#{group}" name="#{name}">#{detail}</testcase>\n)
  end

  # RSpec's reporter runs all examples inside this method.
  def report(*)
    return super if RedlatchReports.part_of_a_test?

    process = Process.pid
    File.write("#{OWN}/running/#{process}", "")
    ENV["PATH"] &&= ENV["PATH"].sub("#{OWN}/bin:", "")
    begin
      super
    ensure
      if process == Process.pid
        cases = examples.map { |example| RedlatchReports.testcase(example) }
        cases << %(<testcase classname="code outside the examples"><error/></testcase>) if RSpec.world.non_example_failure
        File.binwrite("#{OWN}/reports/rspec-#{process}-#{object_id}.xml", "<testsuite>\n#{cases.join}</testsuite>\n")
        File.delete("#{OWN}/running/#{process}")
      end
    end
  end
end

RSpec::Core::Reporter.prepend(RedlatchReports)
